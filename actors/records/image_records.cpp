#include "actors/records/image_records.hpp"

#include "messages/architecture_table.hpp"

namespace troupe {

void show_image(const snapshot&, std::string_view, schema::ImageSpec::Builder image) {
  image.setArchitecture(std::string{canonical_architecture(view(image.asReader().getArchitecture()))});
}

} // namespace troupe

#include "gateway/views/shown_alias.hpp"

namespace troupe {

message<schema::ImageAliasEntry> shown_alias(const snapshot& records, std::string_view project,
                                             schema::ImageAliasEntry::Reader alias) {
  auto image = load<schema::ImageSpec>(records, table::images, in_project(project, view(alias.getTarget())));
  return message<schema::ImageAliasEntry>::make([&](schema::ImageAliasEntry::Builder out) {
    out.setName(alias.getName());
    out.setDescription(alias.getDescription());
    out.setTarget(alias.getTarget());
    if (image) out.setType(image->read([](auto spec) { return spec.getType(); }));
  });
}

} // namespace troupe

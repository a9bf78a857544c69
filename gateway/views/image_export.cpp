#include "gateway/views/image_export.hpp"

#include "actors/storage/image_replicas.hpp"
#include "backends/image/image_form.hpp"
#include "runtime/base/oci_archive.hpp"

namespace troupe {

outcome<http_response> image_export(services& with, const std::string& fingerprint, bool split) {
  if (auto here = fetch_from_members(with, fingerprint); !here) return tl::unexpected{here.error()};
  auto form = form_of_image(with.image_files, fingerprint, split);
  if (!form) return tl::unexpected{form.error()};
  http_response out;
  out.headers.emplace_back("Content-Type", form->content_type);
  if (!split) out.headers.emplace_back("Content-Disposition", "inline;filename=" + form->filename);
  // Incus' client then does not expect the file's hash to be the fingerprint.
  if (!split && oci::image_archive::of_file(form->parts.front().file.get()).value_or(std::nullopt))
    out.headers.emplace_back("X-Incus-Type", "oci");
  for (auto& part : form->parts)
    if (part.file)
      out.body.emplace_back(file_range{std::move(part.file), 0, part.size});
    else
      out.body.emplace_back(std::move(part.text));
  return out;
}

} // namespace troupe

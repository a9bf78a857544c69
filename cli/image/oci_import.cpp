#include "cli/image/oci_import.hpp"

#include "cli/base/child.hpp"
#include "messages/config_key.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/oci_archive.hpp"

#include <archive.h>
#include <archive_entry.h>
#include <filesystem>
#include <memory>

namespace troupe {
namespace {

/// Reads only as far as it must: an image in LXD's format shows at its first entries.
std::string transport_of_tar(int fd) {
  const std::unique_ptr<archive, decltype(&archive_read_free)> tar{archive_read_new(), archive_read_free};
  archive_read_support_filter_gzip(tar.get());
  archive_read_support_format_tar(tar.get());
  if (archive_read_open_fd(tar.get(), fd, 64 << 10) != ARCHIVE_OK) return "";
  std::string out;
  for (archive_entry* entry = nullptr; archive_read_next_header(tar.get(), &entry) == ARCHIVE_OK;) {
    const char* path = archive_entry_pathname(entry);
    auto name = std::filesystem::path{path != nullptr ? path : ""}.lexically_normal().string();
    if (name == "metadata.yaml" || name.starts_with("rootfs") || name.starts_with("templates")) return "";
    if (name == "manifest.json") out = "docker-archive";
    if (name == "oci-layout" && out.empty()) out = "oci-archive";
  }
  return out;
}

} // namespace

std::string skopeo_source_of(const std::string& typed) {
  auto file = open_path(typed, O_RDONLY);
  if (!file) return has_word("oci oci-archive docker-archive dir", typed.substr(0, typed.find(':'))) ? typed : "";
  if (faccessat(file->get(), "oci-layout", F_OK, 0) == 0) return "oci:" + typed;
  if (auto exported = oci::image_archive::of_file(file->get()); !exported || *exported) return "";
  auto transport = transport_of_tar(file->get());
  return transport.empty() ? "" : transport + ':' + typed;
}

outcome<std::string> convert_oci_image(const std::string& source, const std::string& directory, const interrupt& stop) {
  const auto blobs = directory + "/blobs", path = directory + "/image.tar";
  auto ran = run_child({{"skopeo", "copy", "--quiet", source, "dir:" + blobs}}, stop);
  if (!ran && ran.error().code == fault::not_found)
    return fail(fault::unsupported, "Importing an OCI or Docker archive needs skopeo");
  if (TRY(ran).exit_code != 0) return fail(fault::invalid, "skopeo cannot read " + source + ": " + ran->last_errors);
  auto manifest = TRY(read_whole_file(blobs + "/manifest.json"));
  auto image = TRY(oci::image_archive::of_manifest(manifest));
  auto file = TRY(open_path(path, O_WRONLY | O_CREAT | O_EXCL));
  TRY(image.write(file.get(), [&](const oci::blob& each) { return open_path(blobs + '/' + each.digest, O_RDONLY); }));
  return path;
}

outcome<std::optional<std::string>> oci_fingerprint(int fd) {
  auto image = TRY(oci::image_archive::of_file(fd));
  if (!image) return std::nullopt;
  TRY(image->verify(fd));
  return image->digest;
}

} // namespace troupe

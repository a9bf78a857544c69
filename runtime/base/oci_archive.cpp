#include "runtime/base/oci_archive.hpp"

#include "messages/json_read.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/sha256.hpp"
#include "runtime/base/text.hpp"

#include <nlohmann/json.hpp>
#include <sys/sendfile.h>

namespace troupe::oci {
namespace {

constexpr size_t block_size = 512, size_field = 124, size_digits = 12, layers_max = 256;
constexpr uint64_t blob_bytes_max = (uint64_t{1} << 3 * size_digits) - 1;
constexpr const char* layout_text = R"({"imageLayoutVersion":"1.0.0"})";
constexpr const char* docker_manifest = "application/vnd.docker.distribution.manifest.v2+json";

void put_octal(std::string& block, size_t at, size_t digits, uint64_t value) {
  for (; digits > 0; value /= 8) block[at + --digits] = static_cast<char>('0' + value % 8);
}

std::string tar_header(const std::string& name, uint64_t size) {
  std::string out(block_size, '\0');
  out.replace(0, name.size(), name);
  put_octal(out, 100, 7, 0644);
  for (size_t owner_or_time : {108, 116, 136}) put_octal(out, owner_or_time, 7, 0);
  put_octal(out, size_field, size_digits, size);
  out.replace(148, 9, "        0").replace(257, 5, "ustar").replace(263, 2, "00");
  unsigned sum = 0;
  for (unsigned char byte : out) sum += byte;
  put_octal(out, 148, 7, sum);
  return out;
}

std::string padding_after(uint64_t size) {
  std::string zeros(-size % block_size, '\0');
  return zeros;
}

/// Shorter at the end of the file.
outcome<std::string> read_range(int fd, uint64_t offset, size_t size) {
  std::string out(size, '\0');
  auto got = pread(fd, out.data(), size, static_cast<off_t>(offset));
  if (got < 0) return fail_errno(errno, "Cannot read the image");
  out.resize(static_cast<size_t>(got));
  return out;
}

tl::unexpected<error> bad_manifest(const std::string& why) {
  return fail(fault::invalid, "The image's manifest " + why);
}

std::string text_at(const nlohmann::json& object, const char* name) {
  return object.contains(name) && object[name].is_string() ? object[name].get<std::string>() : "";
}

outcome<blob> blob_of(const nlohmann::json& descriptor, std::initializer_list<std::string_view> type_endings) {
  auto type = text_at(descriptor, "mediaType"), digest = hex_of_digest(text_at(descriptor, "digest"));
  if (digest.empty() || !descriptor.contains("size") || !descriptor["size"].is_number_unsigned())
    return bad_manifest("has an entry without a SHA-256 digest or a size");
  if (std::ranges::none_of(type_endings, [&](auto ending) { return type.ends_with(ending); }))
    return bad_manifest("is not that of a container image, or is encrypted: it lists the media type \"" +
                        type.substr(0, 100) + '"');
  if (descriptor.contains("urls") && !descriptor["urls"].empty())
    return bad_manifest("refers to a layer on another server");
  auto size = descriptor["size"].get<uint64_t>();
  if (size > blob_bytes_max) return fail(fault::too_large, "The image has a layer of 64 GiB or more");
  return blob{digest, size};
}

outcome<void> copy_blob(const blob& content, int from, int to) {
  if (lseek(from, 0, SEEK_END) != static_cast<off_t>(content.size))
    return bad_manifest("states a wrong size for sha256:" + content.digest);
  for (off_t at = 0; at < static_cast<off_t>(content.size);)
    if (auto sent = sendfile(to, from, &at, content.size - static_cast<uint64_t>(at)); sent <= 0)
      return fail_errno(sent == 0 ? EIO : errno, "Cannot write the image");
  return {};
}

} // namespace

outcome<void> verify_blob(int archive, const blob& content, const image_archive::progress& report) {
  constexpr uint64_t step = 96 << 10;
  sha256_sum sum;
  for (uint64_t at = 0; at < content.size; at += step) {
    sum.add(TRY(read_range(archive, content.offset + at, std::min(step, content.size - at))));
    if (report && at / step % 64 == 0) TRY(report(content.offset + at));
  }
  if (sum.hex() == content.digest) return {};
  return fail(fault::invalid, "The image's blob sha256:" + content.digest + " does not match its digest");
}

std::string hex_of_digest(std::string_view digest) {
  constexpr std::string_view prefix = "sha256:";
  auto hex = digest.starts_with(prefix) ? digest.substr(prefix.size()) : "";
  return std::string{hex.size() == 64 && hex.find_first_not_of("0123456789abcdef") == hex.npos ? hex : ""};
}

void image_archive::add_text(const std::string& name, const std::string& content) {
  auto entry = tar_header(name, content.size()) + content + padding_after(content.size());
  size += entry.size();
  pieces_.back().text += entry;
}

void image_archive::add_blob(blob& content) {
  for (auto& earlier : pieces_)
    if (earlier.content.digest == content.digest && earlier.content.size == content.size)
      return void(content = earlier.content);
  content.offset = size + block_size;
  pieces_.back().text += tar_header("blobs/sha256/" + content.digest, content.size);
  pieces_.back().content = content;
  pieces_.push_back({padding_after(content.size)});
  size = content.offset + content.size + pieces_.back().text.size();
}

outcome<image_archive> image_archive::of_manifest(const std::string& manifest) {
  const auto parsed = parse_json_text(manifest).value_or(nlohmann::json{});
  if (!parsed.contains("config") || !parsed.contains("layers") || !parsed["layers"].is_array())
    return bad_manifest("has no config and layers; Docker's schema 1 is not supported");
  if (parsed["layers"].size() > layers_max) return fail(fault::too_large, "The image has more than 256 layers");
  image_archive out;
  out.digest = sha256_hex(manifest);
  out.config = TRY(blob_of(parsed["config"], {"oci.image.config.v1+json", "docker.container.image.v1+json"}));
  if (out.config.size > document_bytes_max) return fail(fault::too_large, "The image's config is larger than 4 MiB");
  for (const auto& layer : parsed["layers"]) out.layers.push_back(TRY(blob_of(layer, {"tar", "gzip", "zstd"})));
  std::string type =
      text_at(parsed, "mediaType") == docker_manifest ? docker_manifest : "application/vnd.oci.image.manifest.v1+json";
  out.add_text("oci-layout", layout_text);
  out.add_text("blobs/sha256/" + out.digest, manifest);
  out.add_text("index.json", R"({"schemaVersion":2,"manifests":[{"mediaType":")" + type + R"(","digest":"sha256:)" +
                                 out.digest + R"(","size":)" + std::to_string(manifest.size()) + "}]}");
  out.add_blob(out.config);
  for (auto& layer : out.layers) out.add_blob(layer);
  out.pieces_.back().text.append(2 * block_size, '\0');
  out.size += 2 * block_size;
  return out;
}

outcome<std::optional<image_archive>> image_archive::of_file(int fd) {
  auto head = TRY(read_range(fd, 0, 3 * block_size));
  if (head.size() < 3 * block_size || !head.starts_with(tar_header("oci-layout", std::string_view{layout_text}.size())))
    return std::nullopt;
  auto length = parse_number<size_t>(head.substr(2 * block_size + size_field, size_digits), 8);
  if (!length || *length > document_bytes_max) return bad_manifest("is larger than 4 MiB");
  auto manifest = TRY(read_range(fd, head.size(), *length));
  return TRY(of_manifest(manifest));
}

outcome<void> image_archive::write(int fd, const std::function<outcome<unique_fd>(const blob&)>& open_blob) const {
  for (const auto& each : pieces_) {
    TRY(write_all(fd, each.text, "the image"));
    if (each.content.digest.empty()) continue;
    auto from = TRY(open_blob(each.content));
    TRY(copy_blob(each.content, from.get(), fd));
  }
  return {};
}

outcome<void> image_archive::verify(int fd, const progress& report) const {
  auto damaged = fail(fault::invalid, "The image's archive is damaged or truncated");
  if (TRY(read_range(fd, size - 1, 2)).size() != 1) return damaged;
  uint64_t at = 0;
  for (const auto& each : pieces_) {
    if (TRY(read_range(fd, at, each.text.size())) != each.text) return damaged;
    if (!each.content.digest.empty()) TRY(verify_blob(fd, each.content, report));
    at += each.text.size() + each.content.size;
  }
  return {};
}

outcome<std::string> image_archive::read_config(int fd) const { return read_range(fd, config.offset, config.size); }

} // namespace troupe::oci

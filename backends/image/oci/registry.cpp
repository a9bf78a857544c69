#include "backends/image/oci/registry.hpp"

#include "backends/image/image_files.hpp"
#include "backends/image/oci/image_config.hpp"
#include "backends/image/oci/skopeo.hpp"
#include "backends/image/remote/file_fetch.hpp"
#include "backends/image/remote/foreign_json.hpp"
#include "backends/image/remote/image_protocol.hpp"
#include "messages/architecture_table.hpp"
#include "messages/json_read.hpp"
#include "messages/try.hpp"
#include "runtime/base/oci_archive.hpp"
#include "runtime/base/sha256.hpp"
#include "runtime/base/text.hpp"

#include <fcntl.h>
#include <set>

namespace troupe::oci {
namespace {

struct reference {
  std::string repository; // "docker://HOST/PATH"
  std::string tag, digest;
  std::string text() const { return repository + (digest.empty() ? ':' + tag : "@sha256:" + digest); }
};

outcome<reference> reference_of(const image_place& place) {
  const std::string_view name = place.what.name, tagged = name.substr(0, name.find('@')),
                         path = tagged.substr(0, tagged.find(':'));
  const std::string_view address = trimmed(std::string_view{place.server}.substr(place.server.find("//")), "/");
  auto host = registry_host(place.server);
  // skopeo would take a host without a dot or a port for a user of Docker Hub.
  if (host.find_first_of(".:") == host.npos && host != "localhost")
    return fail(fault::invalid, "Give the registry " + place.server + " with its domain or its port");
  reference out{"docker://" +
                    host.append(address.substr(std::min(address.find('/'), address.size()))).append("/").append(path),
                std::string{path == tagged ? "latest" : tagged.substr(path.size() + 1)},
                tagged == name ? "" : hex_of_digest(name.substr(tagged.size() + 1))};
  auto is_plain = [](std::string_view word) {
    return !word.empty() && word.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789._-/") == word.npos;
  };
  if (name.size() < 512 && is_plain(path) && is_plain(lower(out.tag)) && (tagged == name || !out.digest.empty()))
    return out;
  return fail(fault::invalid,
              "The name of an image in a registry must be NAME[:TAG][@sha256:DIGEST], with a lower-case NAME");
}

outcome<std::string> read_manifest(const skopeo& tool, const reference& image) {
  auto text = TRY(tool.run("inspect", {"--raw", image.text()}, {document_bytes_max}));
  if (image.digest.empty() || sha256_hex(text) == image.digest) return text;
  return fail(fault::invalid,
              "The manifest that the registry has sent does not match the digest sha256:" + image.digest);
}

/// The digest of the entry with the least demands on the CPU. Empty: there is none.
std::string choose_platform(const json& manifests, std::string_view architecture) {
  std::map<std::string, std::string> by_variant;
  for (const auto& each : manifests) {
    const auto& platform = part(each, "platform");
    auto name = word(platform, "architecture"), variant = word(platform, "variant");
    if (name == "arm" && variant == "v7") name += variant;
    if (word(platform, "os") == "linux" && canonical_architecture(name) == architecture)
      by_variant.emplace(variant, hex_of_digest(word(each, "digest")));
  }
  return by_variant.empty() ? "" : by_variant.begin()->second;
}

found_image described_image(const image_archive& archive, schema::ImageMetadata::Reader metadata,
                            const image_place& place) {
  auto properties = to_map(metadata.getProperties());
  properties["description"] = registry_host(place.server) + '/' + place.what.name;
  return found_image::make([&](schema::FoundImage::Builder out) {
    auto spec = out.initSpec();
    spec.setFingerprint(archive.digest);
    spec.setSize(static_cast<int64_t>(archive.size));
    spec.setArchitecture(metadata.getArchitecture());
    spec.setType(schema::InstanceType::CONTAINER);
    fill(spec.initProperties(static_cast<unsigned>(properties.size())), properties);
  });
}

// skopeo downloads no blob that its destination has.
outcome<void> reuse_layer(const skopeo& tool, const unique_fd& archive, const blob& layer) {
  TRY(verify_blob(archive.get(), layer));
  auto copy = TRY(tool.open_blob(layer.digest, O_WRONLY | O_CREAT | O_TRUNC));
  return copy_range(archive, layer.offset, layer.size, copy);
}

void reuse_layers(const skopeo& tool, const image_archive& wanted, const stored_archives& stored) {
  std::set<std::string> missing;
  for (const auto& layer : wanted.layers) missing.insert(layer.digest);
  stored([&](const unique_fd& file) {
    auto archive = image_archive::of_file(file.get()).value_or(std::nullopt);
    for (const auto& layer : archive ? archive->layers : std::vector<blob>{})
      if (missing.contains(layer.digest) && reuse_layer(tool, file, layer)) missing.erase(layer.digest);
  });
}

} // namespace

outcome<found_image> ask_registry(const image_place& place, const server_call& call) {
  if (place.what.type == "virtual-machine") return fail(fault::invalid, "An image of a registry cannot run as a VM");
  auto image = TRY(reference_of(place));
  skopeo tool{place, call.stop};
  TRY(tool.prepare(call.spool));
  auto manifest = TRY(read_manifest(tool, image));
  if (const auto index = parse_json_text(manifest).value_or(json{}); index.contains("manifests")) {
    image.digest = choose_platform(index["manifests"], place.what.architecture);
    if (image.digest.empty()) return no_such_image(place);
    manifest = TRY(read_manifest(tool, image));
  }
  auto archive = TRY(image_archive::of_manifest(manifest));
  image.digest = archive.digest;
  auto config = TRY(tool.run("inspect", {"--raw", "--config", image.text()}, {document_bytes_max}));
  if (sha256_hex(config) != archive.config.digest)
    return fail(fault::invalid, "The image's config does not match its digest");
  return TRY(metadata_of(config, archive.digest)).read([&](auto metadata) {
    return described_image(archive, metadata, place);
  });
}

outcome<image_upload> pull(const image_place& place, const pull_request& what, const progress_sink& progress,
                           const cancel_token& stop) {
  auto image = TRY(reference_of(place));
  image.digest = what.digest;
  skopeo tool{place, stop};
  TRY(tool.prepare(what.spool));
  auto manifest = TRY(read_manifest(tool, image));
  auto archive = TRY(image_archive::of_manifest(manifest));
  if (auto space = std::min(what.bytes_max, room_in(what.spool) / 2);
      archive.size > space) // the blobs, and their archive
    return fail(fault::too_large, "The image has " + std::to_string(archive.size) + " bytes, but only " +
                                      std::to_string(space) + " are available");
  reuse_layers(tool, archive, what.stored);
  skopeo::limits within{document_bytes_max,
                        [&](uint64_t bytes) { progress(std::min(bytes, archive.size), archive.size); }};
  for (const auto& layer : archive.layers) within.file_bytes = std::max(within.file_bytes, layer.size);
  TRY(tool.run("copy",
               {"--quiet", "--preserve-digests", "--remove-signatures", "--retry-times=2", image.text(), "oci:image"},
               within));
  image_upload out{.filename = archive.digest + ".tar"};
  out.metadata = TRY(unnamed_file(what.spool));
  TRY(archive.write(out.metadata.get(), [&](const blob& each) { return tool.open_blob(each.digest, O_RDONLY); }));
  return out;
}

} // namespace troupe::oci

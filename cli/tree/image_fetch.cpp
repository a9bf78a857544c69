#include "cli/tree/image_fetch.hpp"

#include "cli/image/arriving_image.hpp"
#include "cli/tree/tree_folder.hpp"
#include "messages/try.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

using nlohmann::json;

/// An image's files on their way into the tree, under the names that simplestreams has for them.
class named_image {
public:
  named_image(std::string fingerprint, std::vector<arriving_part> parts)
      : fingerprint_{std::move(fingerprint)}, parts_{std::move(parts)} {}

  outcome<json> keep(bool machine) {
    if (parts_.size() == 1) return keep_unified(machine);
    return keep_split(machine ? "disk-kvm.img" : parts_[1].start == "hsqs" ? "squashfs" : "root.tar.xz");
  }

private:
  outcome<json> keep_unified(bool machine) {
    if (machine)
      return fail(fault::unsupported, "Image " + fingerprint_.substr(0, 12) +
                                          " is a unified VM image, which simplestreams does not support");
    return keep_part(parts_[0], "lxd_combined.tar.gz").map([](json item) {
      return json{{"lxd_combined.tar.gz", item}, {"incus_combined.tar.gz", renamed(item, "incus_combined.tar.gz")}};
    });
  }

  outcome<json> keep_split(const std::string& root_type) {
    auto root = TRY(keep_part(parts_[1], root_type));
    auto metadata = TRY(keep_part(parts_[0], "lxd.tar.xz"));
    for (auto* name : names_of_sums(root_type)) metadata[name] = fingerprint_;
    return json{{root_type, root}, {"lxd.tar.xz", metadata}, {"incus.tar.xz", renamed(metadata, "incus.tar.xz")}};
  }

  outcome<json> keep_part(arriving_part& part, const std::string& type) {
    auto name = fingerprint_ + '.' + type;
    TRY(part.file.keep(name));
    return json{{"ftype", type}, {"path", tree_folder::path_of(name)}, {"size", part.size}, {"sha256", part.sum.hex()}};
  }

  /// Incus looks for names of its own, for the same files.
  static json renamed(json item, const char* type) {
    item["ftype"] = type;
    return item;
  }

  /// What the format calls the fingerprint of an image with such a root file system.
  static std::vector<const char*> names_of_sums(const std::string& root_type) {
    if (root_type == "disk-kvm.img") return {"combined_disk-kvm-img_sha256"};
    if (root_type == "squashfs") return {"combined_squashfs_sha256"};
    return {"combined_rootxz_sha256", "combined_sha256"}; // older clients know the second
  }

  std::string fingerprint_;
  std::vector<arriving_part> parts_;
};

} // namespace

outcome<json> fetch_image(const server& daemon, const json& image, const std::string& folder, progress& shown) {
  auto fingerprint = image.value("fingerprint", "");
  auto parts = TRY(receive_image(daemon, "/1.0/images/" + fingerprint + "/export", image, folder, shown));
  return named_image{fingerprint, std::move(parts)}.keep(image.value("type", "") == "virtual-machine");
}

} // namespace troupe

#include "cli/takeover/inventory.hpp"

#include "cli/base/fields.hpp"
#include "messages/boolean.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/sha256.hpp"

#include <filesystem>

namespace troupe {

using nlohmann::json;

namespace {

// Parents come first.
constexpr copied_kind copied_kinds[] = {
    {"profiles", "profile", "/1.0/profiles", "", "features.profiles"},
    {"networks", "network", "/1.0/networks", "", "features.networks"},
    {"zones", "network zone", "/1.0/network-zones", "network_dns", "features.networks.zones"},
    {"records", "zone record", "/records", "network_dns_records", "", "zones"},
    {"address_sets", "address set", "/1.0/network-address-sets", "network_address_set", "features.networks"},
    {"acls", "network ACL", "/1.0/network-acls", "network_acl", "features.networks"},
    {"forwards", "network forward", "/forwards", "network_forward", "", "networks"},
    {"load_balancers", "load balancer", "/load-balancers", "network_load_balancer", "", "networks"},
    {"peers", "network peer", "/peers", "network_peer", "", "networks"},
    {"aliases", "image alias", "/1.0/images/aliases", "", "features.images"},
    {"certificates", "certificate", "/1.0/certificates", ""},
    {"groups", "group", "/1.0/auth/groups", "access_management"},
    {"provider_groups", "identity provider group", "/1.0/auth/identity-provider-groups", "access_management"},
    {"identities", "identity", "/1.0/auth/identities", "access_management"},
};

bool has_feature(const json& project, const char* key) {
  return text_of(project, "name") == "default" || is_true(config_of(project, key));
}

class inventory_reader {
public:
  explicit inventory_reader(const old_server& from) : from_{from}, api_{from.api()} {}

  outcome<json> read() && {
    auto about = TRY(api_.get("/1.0"));
    extensions_ = about["api_extensions"];
    all_ = {{"directory", from_.directory}, {"server", {{"config", about["config"]}}}};
    for (auto* section : {"differences", "obstacles", "pools", "volumes", "instances", "images"})
      all_[section] = json::array();
    if (about["environment"].value("server_clustered", false))
      return fail(fault::unsupported, from_.title + " is a cluster member. The manual describes how a cluster moves, "
                                                    "in how-to/takeover.md");
    all_["projects"] = TRY(list_at(api_, "/1.0/projects"));
    for (auto& kind : copied_kinds) TRY(read_kind(kind));
    for (auto& project : all_["projects"]) TRY(read_instances(project).and_then([&] { return read_images(project); }));
    for (auto pools = TRY(list_at(api_, "/1.0/storage-pools")); auto& pool : pools) TRY(read_pool(pool));
    TRY(note_activity());
    note_identities();
    return std::move(all_);
  }

private:
  bool offers(std::string_view extension) const {
    return extension.empty() || std::find(extensions_.begin(), extensions_.end(), extension) != extensions_.end();
  }

  outcome<json> list_in(const std::string& project, const std::string& path) const {
    auto found = TRY(list_at(api_, path + "?project=" + percent_encoded(project)));
    for (auto& each : found) {
      each["project"] = project;
      each.erase("used_by");
    }
    return found;
  }

  outcome<void> read_collection(const copied_kind& kind, const std::string& project, const std::string& path) {
    for (auto found = TRY(list_in(project, path)); auto& each : found) {
      each["collection"] = path;
      if (each.value("managed", true)) all_[kind.section].push_back(std::move(each));
    }
    return {};
  }

  outcome<void> read_kind(const copied_kind& kind) {
    all_[kind.section] = json::array();
    if (!offers(kind.extension)) return {};
    if (!*kind.parent) {
      for (auto& project : all_["projects"])
        if (has_feature(project, kind.feature)) TRY(read_collection(kind, project["name"], kind.path));
      return {};
    }
    for (auto& parent : all_[kind.parent]) {
      auto type = parent.value("type", "ovn"); // a zone has none
      if (type == "ovn" || (type == "bridge" && kind.section == std::string_view{"forwards"}))
        TRY(read_collection(kind, parent["project"],
                            text_of(parent, "collection") + '/' + percent_encoded(text_of(parent, "name")) +
                                kind.path));
    }
    return {};
  }

  outcome<void> read_instances(const json& project) {
    for (auto found = TRY(list_in(project["name"], "/1.0/instances")); auto& instance : found) {
      for (auto& device : instance["expanded_devices"])
        if (text_of(device, "type") == "disk" && text_of(device, "path") == "/") instance["pool"] = device["pool"];
      instance["snapshots"] = TRY(list_at(api_, instance_path(instance, "/snapshots")));
      instance["backups"] = TRY(list_at(api_, instance_path(instance, "/backups"))).size();
      instance["disk_serials"] = from_.title.starts_with("Incus") ? "incus" : "lxd";
      all_["instances"].push_back(std::move(instance));
    }
    return {};
  }

  // With storage.images_volume, the snap has the files only in its own mount namespace.
  // LXD 6 has no symlink to that volume, and may have one for each project.
  std::string image_file(const std::string& project, const std::string& fingerprint) const {
    auto root = "/proc/" + std::to_string(from_.pid) + "/root", usual = from_.directory + "/images";
    std::vector<std::filesystem::path> places{
        std::filesystem::is_symlink(usual) ? root + std::filesystem::read_symlink(usual).string() : usual};
    for (const auto& key : {"storage.project." + project + ".images_volume", std::string{"storage.images_volume"}})
      if (auto volume = config_of(all_["server"], key); volume.find('/') != std::string::npos)
        places.emplace_back(root + from_.directory + "/storage-pools/" +
                            volume.replace(volume.find('/'), 1, "/custom/default_") + "/images");
    for (const auto& place : places)
      if (std::filesystem::exists(place / fingerprint)) return place / fingerprint;
    return {};
  }

  // Incus converts an OCI image to the usual files, but does not name it by their hash.
  outcome<void> rename_by_hash(json& image) {
    sha256_sum sum;
    for (const auto& path : {text_of(image, "path"), text_of(image, "path") + ".rootfs"})
      if (std::filesystem::exists(path)) TRY(sum.add_file(TRY(open_path(path, O_RDONLY)).get(), path));
    const auto former = text_of(image, "fingerprint"), hash = sum.hex();
    if (hash == former) return {};
    image["fingerprint"] = hash;
    for (auto& alias : all_["aliases"])
      if (alias["target"] == former) alias["target"] = hash;
    if (new_fingerprints_.emplace(former, hash).second)
      all_["differences"].push_back("Image " + former + ": its fingerprint becomes " + hash);
    return {};
  }

  outcome<void> read_images(const json& project) {
    if (!has_feature(project, "features.images")) return {};
    for (auto found = TRY(list_in(project["name"], "/1.0/images")); auto& image : found) {
      image["path"] = image_file(project["name"], text_of(image, "fingerprint"));
      if (text_of(image, "path").empty())
        all_["obstacles"].push_back("Image " + text_of(image, "fingerprint") +
                                    ": its file is missing; delete the image");
      else if (text_of(image["properties"], "type") == "oci")
        TRY(rename_by_hash(image));
      image["restricted"] = is_true(config_of(project, "restricted"));
      all_["images"].push_back(std::move(image));
    }
    return {};
  }

  // A project also lists the images and custom volumes that it shares with others.
  outcome<void> take_volume(json& pool, const json& project, const std::string& path, json& volume) {
    auto type = text_of(volume, "type"), name = text_of(volume, "name");
    auto has_name = [&](const json& each) { return each.at("name") == name; };
    if (name.find('/') != name.npos) return {};
    if (type == "image") {
      if (auto renamed = new_fingerprints_.find(name); renamed != new_fingerprints_.end())
        volume["fingerprint"] = renamed->second;
      if (std::none_of(pool["images"].begin(), pool["images"].end(), has_name)) pool["images"].push_back(volume);
    } else if (type != "custom") {
      for (auto& instance : all_["instances"])
        if (has_name(instance) && instance["project"] == project["name"]) instance["volume"] = volume;
    } else if (has_feature(project, "features.storage.volumes")) {
      volume["pool"] = pool["name"];
      volume["snapshots"] =
          TRY(list_at(api_, in_project_of(volume, path + "/custom/" + percent_encoded(name) + "/snapshots")));
      all_["volumes"].push_back(volume);
    }
    return {};
  }

  outcome<void> read_pool(json& pool) {
    auto path = "/1.0/storage-pools/" + percent_encoded(text_of(pool, "name"));
    pool.erase("used_by");
    pool["images"] = json::array();
    size_t buckets = 0;
    for (auto& project : all_["projects"]) {
      for (auto found = TRY(list_in(project["name"], path + "/volumes")); auto& volume : found)
        TRY(take_volume(pool, project, path + "/volumes", volume));
      if (offers("storage_buckets")) // a driver without buckets answers with an error
        buckets += list_in(project["name"], path + "/buckets").value_or(json::array()).size();
    }
    pool["buckets"] = buckets;
    all_["pools"].push_back(std::move(pool));
    return {};
  }

  outcome<void> note_activity() {
    for (auto& project : all_["projects"])
      for (auto by_state = TRY(list_at(api_, "/1.0/operations?project=" + percent_encoded(text_of(project, "name"))));
           auto& operation : by_state.is_object() ? by_state["running"] : by_state) {
        auto what = "The operation \"" + text_of(operation, "description") + "\" ";
        if (text_of(operation, "class") == "token")
          all_["differences"].push_back(what + "is a token, which becomes invalid");
        else if (!operation.value("resources", json{}).empty() && text_of(operation, "class") == "task")
          all_["obstacles"].push_back(what + "is running; wait for its end");
      }
    if (std::filesystem::exists(from_.socket + ".user") ||
        std::filesystem::exists(from_.directory + "-user/unix.socket"))
      all_["differences"].push_back("Server: the socket for unprivileged users is not served");
    return {};
  }

  // Identities with a plain certificate are also in the list "certificates".
  void note_identities() {
    auto& identities = all_["identities"].get_ref<json::array_t&>();
    std::erase_if(identities, [&](const json& each) {
      if (text_of(each, "type") == "Client certificate") return false;
      if (!each.value("groups", json{}).empty())
        all_["differences"].push_back("Identity \"" + text_of(each, "name") + "\": its groups must be assigned again");
      return true;
    });
    std::erase_if(all_["certificates"].get_ref<json::array_t&>(), [&](const json& each) {
      auto is_it = [&](const json& identity) { return text_of(identity, "id") == text_of(each, "fingerprint"); };
      return text_of(each, "type") == "server" || std::ranges::any_of(identities, is_it);
    });
  }

  const old_server& from_;
  const server api_;
  json extensions_, all_;
  std::map<std::string, std::string> new_fingerprints_;
};

} // namespace

const copied_kind* find_copied_kind(std::string_view section) {
  auto* found = std::ranges::find_if(copied_kinds, [&](auto& each) { return each.section == section; });
  return found == std::end(copied_kinds) ? nullptr : found;
}

std::string in_project_of(const json& entry, const std::string& path) {
  return path + "?project=" + percent_encoded(entry.value("project", "default"));
}

std::string instance_path(const json& instance, const char* below) {
  return in_project_of(instance, "/1.0/instances/" + percent_encoded(text_of(instance, "name")) + below);
}

outcome<json> list_at(const server& on, const std::string& target) {
  auto found = on.get(target + (target.find('?') == target.npos ? '?' : '&') + "recursion=1");
  if (!found) return fail(found.error().code, "Cannot list " + target + ": " + found.error().message);
  return found->is_null() ? json::array() : *found;
}

outcome<json> read_inventory(const old_server& from) { return inventory_reader{from}.read(); }

} // namespace troupe

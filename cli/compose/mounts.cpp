#include "cli/base/fields.hpp"
#include "cli/compose/conversion.hpp"
#include "cli/compose/long_form.hpp"
#include "cli/compose/names.hpp"
#include "messages/config_key.hpp"

namespace troupe::compose {
namespace {

/// Whether the path is one of these, which are separated by spaces, or is below one.
bool is_within(const std::string& path, std::string_view directories) {
  return std::ranges::any_of(split(directories, ' '),
                             [&](std::string_view one) { return (path + '/').starts_with(std::string{one} + '/'); });
}

bool is_missing(const std::string& path) {
  std::error_code problem;
  return std::filesystem::status(path, problem).type() == std::filesystem::file_type::not_found;
}

std::string path_below(const std::string& directory, const std::string& path) {
  return path_base{directory, ""}.resolved(path);
}

stack_volume host_path(const section& entry, const std::string& key) {
  return {entry[key].text(), entry[client_path_mark].is_set()};
}

// A Compose file cannot name a pool, so a volume stays where it is.
std::string pool_of_volume(stack_draft& stack, const std::string& name) {
  auto found = stack.to.pools_of_volumes.find(name);
  if (found == stack.to.pools_of_volumes.end()) return stack.to.pool;
  if (found->second.size() > 1)
    stack.out.found.invalid.insert("The volume " + name + " exists in the pools " + joined(found->second, ", ") +
                                   "; rename all but one");
  return *found->second.begin();
}

void add_volume(stack_draft& stack, const std::string& name, const json& config) {
  json entry{{"name", name}, {"pool", pool_of_volume(stack, name)}};
  if (!config.empty()) entry["config"] = config;
  if (stack.to.inherits_volumes) entry["project"] = "default";
  stack.out.document["storage_volumes"].push_back(std::move(entry));
}

stack_volume declare_volume(stack_draft& stack, const section& volume) {
  if (volume["external"].flag()) return {volume_name(volume["name"].text(volume.key()))};
  auto name = volume_name(volume["name"].text(stack.scoped_name(volume.key(), stack.to.inherits_volumes)));
  if (auto driver = volume["driver_opts"]; text_of(driver.peek(), "o") == "bind") {
    driver["o"].warn("the volume becomes a bind mount, which is not filled from the image");
    driver["type"].discard();
    return host_path(driver, "device");
  }
  add_volume(stack, name, label_config(volume, stack.source.known));
  return {name};
}

/// `mode` is the key `recursive` of a bind mount.
bool has_mounts_below(const section& mode) {
  const auto word = mode.text("enabled");
  if (word == "writable")
    mode.refuse("the mounts below a read-only bind mount are read-only too");
  else if (!has_word("enabled disabled readonly", word))
    mode.invalid("it must be enabled, disabled, writable or readonly");
  return word != "disabled";
}

// These functions return the options of a disk, or null after they have reported why there is none.

json host_disk(stack_draft& stack, const section& mount, const stack_volume& from, bool creates = false) {
  const auto& path = from.source;
  if (path.ends_with("/docker.sock") || is_within(path, "/var/lib/docker")) {
    mount.refuse(path + " belongs to Docker, which does not know Troupe's containers");
    return {};
  }
  if (!stack.to.is_local && from.is_client_path) {
    mount.refuse(path + " is on this host, but the server is remote; use a volume, or an absolute path of the server");
    return {};
  }
  json out{{"source", path}};
  if (auto mode = mount["bind"]["propagation"].text(); !mode.empty()) out["propagation"] = mode;
  const bool is_recursive = has_mounts_below(mount["bind"]["recursive"]);
  // The kernel's file systems cannot be shifted, and no container should be root in the host's own files.
  if (has_word("/etc/localtime /etc/timezone", path)) {
    out["required"] = "false";
    return out;
  }
  if (!has_word("/ /etc /usr /var", path) && !is_within(path, "/proc /sys /dev /run /var/run /lib /boot"))
    out["shift"] = "true";
  if (is_recursive) {
    out["recursive"] = "true";
    out.emplace("propagation", "rprivate"); // or a later mount of the host would be writable below a read-only bind
  }
  if (!out.contains("shift") || !stack.to.is_local || !is_missing(path)) return out;
  if (!creates) mount.invalid(path + " does not exist");
  stack.out.missing_directories.insert(path);
  return out;
}

json volume_disk(service_draft& service, const section& mount, const std::string& target) {
  auto& stack = service.stack;
  auto key = mount["source"].text();
  if (key.empty()) {
    key = device_name(service.keys.key(), target);
    if (!stack.volumes.contains(key)) stack.volumes[key] = declare_volume(stack, stack.root["volumes"][key]);
  }
  if (!stack.volumes.contains(key)) {
    mount.invalid(R"(the top-level "volumes" does not have ")" + key + "\"; a relative path starts with ./");
    return {};
  }
  auto from = stack.volumes.at(key);
  bool copies = !mount["volume"]["nocopy"].flag();
  if (auto below = mount["volume"]["subpath"].text(); !below.empty()) from.source += '/' + below;
  if (from.source.starts_with('/')) return host_disk(stack, mount, from, true);
  json out{{"pool", pool_of_volume(stack, stack.volumes.at(key).source)}, {"source", from.source}};
  if (copies) out["initial.copy"] = "true";
  return out;
}

json tmpfs_disk(const section& size) {
  json out{{"source", "tmpfs:"}};
  if (auto bytes = size.bytes().value_or(0); bytes > 0) out["size"] = size_value(bytes);
  return out;
}

void add_disk(service_draft& service, json disk, const std::string& target, bool is_read_only) {
  if (disk.is_null()) return;
  disk["type"] = "disk";
  disk["path"] = target;
  if (is_read_only) disk["readonly"] = "true";
  service.devices[device_name("mount", target)] = std::move(disk);
}

void convert_mount(service_draft& service, const section& mount) {
  if (mount.peek().is_string()) return mount.invalid('"' + mount.text() + "\" is not [SOURCE:]TARGET[:OPTIONS]");
  auto type = mount["type"].text("volume"), target = path_below("/", mount["target"].text());
  bool is_read_only = mount["read_only"].flag();
  if (target == "/") return mount.invalid("it needs a target other than /");
  if (type == "volume") return add_disk(service, volume_disk(service, mount, target), target, is_read_only);
  if (type == "tmpfs") return add_disk(service, tmpfs_disk(mount["tmpfs"]["size"]), target, is_read_only);
  if (type != "bind") return mount.refuse("the type must be volume, bind or tmpfs");
  bool creates = mount["bind"]["create_host_path"].flag();
  add_disk(service, host_disk(service.stack, mount, host_path(mount, "source"), creates), target, is_read_only);
}

void convert_file_mount(service_draft& service, const section& use, const std::string& kind) {
  auto& stack = service.stack;
  auto key = use["source"].text();
  if (!stack.root[kind].peek().contains(key))
    return use.invalid("the top-level \"" + kind + "\" does not have \"" + key + '"');
  const auto& from = stack.files[kind].emplace(key, host_path(stack.root[kind][key], "file")).first->second;
  if (from.source.empty()) return use.refuse('"' + key + "\" has no \"file\", which is the only supported source");
  auto target = path_below(kind == "secrets" ? "/run/secrets" : "/", use["target"].text(key));
  add_disk(service, host_disk(stack, use, from), target, true);
}

void convert_device(service_draft& service, const section& device) {
  auto source = device["source"].text();
  auto target = path_below("/", device["target"].text(source));
  std::error_code problem;
  auto status = service.stack.to.is_local ? std::filesystem::status(source, problem) : std::filesystem::file_status{};
  if (trimmed(source, "/") == "dev/dri")
    service.devices["gpu"] = {{"type", "gpu"}};
  else if (!source.starts_with('/') || is_directory(status) ||
           has_word("dev/snd dev/dvb dev/bus/usb", trimmed(source, "/")))
    device.refuse(source + " is not a single device node; list each node");
  else
    service.devices[device_name("node", target)] = {{"type", is_block_file(status) ? "unix-block" : "unix-char"},
                                                    {"source", source},
                                                    {"path", target},
                                                    {"mode", "0666"}};
}

} // namespace

void convert_volumes(stack_draft& stack) {
  for (const auto& one : stack.root["volumes"].members()) stack.volumes[one.key()] = declare_volume(stack, one);
}

void mark_exclusive_disks(stack_draft& stack) {
  auto& document = stack.out.document;
  if (!document.contains("instances")) return;
  for (const auto& volume : document.value("storage_volumes", json::array())) {
    const auto name = text_of(volume, "name");
    std::set<std::string> users;
    std::vector<json*> writable;
    for (auto& instance : document["instances"])
      for (auto& disk : instance["devices"]) {
        if (!disk.contains("pool") || !(text_of(disk, "source") + '/').starts_with(name + '/')) continue;
        users.insert(text_of(instance, "name"));
        if (!disk.contains("readonly")) writable.push_back(&disk);
      }
    if (writable.empty() && !users.empty())
      stack.out.found.warnings.insert(name + ": a volume that is only mounted read-only is not filled from the image");
    if (users.size() == 1)
      for (auto* disk : writable) (*disk)["exclusive"] = "true";
  }
}

void convert_mounts(service_draft& service) {
  const auto& keys = service.keys;
  if (keys["shm_size"].is_set()) add_disk(service, tmpfs_disk(keys["shm_size"]), "/dev/shm", false);
  for (const char* list : {"tmpfs", "volumes"})
    for (const auto& mount : keys[list].items()) convert_mount(service, mount);
  for (const char* kind : {"secrets", "configs"})
    for (const auto& use : keys[kind].items()) convert_file_mount(service, use, kind);
  for (const auto& device : keys["devices"].items()) convert_device(service, device);
}

} // namespace troupe::compose

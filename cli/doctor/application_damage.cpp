#include "cli/base/fields.hpp"
#include "cli/base/mount_table.hpp"
#include "cli/doctor/damage.hpp"
#include "messages/config_map.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <filesystem>
#include <set>

namespace troupe {
namespace {

bool runs_application(const examined_instance& instance) { return text_of(instance.config, "image.type") == "oci"; }

/// The host directory of a disk, without symbolic links. Empty for any other device.
std::string host_directory_of(const nlohmann::json& device) {
  auto source = text_of(device, "source");
  if (text_of(device, "type") != "disk" || device.contains("pool") || !source.starts_with('/')) return {};
  std::error_code missing;
  return std::filesystem::is_directory(source, missing) ? std::filesystem::canonical(source, missing).string() : "";
}

/// The host directory or custom volume that a device writes to, in words. Empty if there is none.
std::string written_data_of(const examined_instance& instance, const nlohmann::json& device) {
  if (text_of(device, "type") != "disk" || is_true(text_of(device, "readonly"))) return {};
  if (!device.contains("pool") || !device.contains("source")) return host_directory_of(device);
  return "the volume " + text_of(device, "pool") + '/' + text_of(device, "source") + " of project " + instance.project;
}

std::vector<std::string> dns_aliases_of(const examined_instance& instance) {
  return words_of(text_of(instance.config, "oci.dns.aliases"));
}

/// The image and the settings that a copy has from its original.
std::string copied_settings(const examined_instance& instance) {
  auto out = text_of(instance.config, "volatile.base_image");
  for (const auto& [key, value] : instance.config.items())
    if ((key.starts_with("oci.") && key != "oci.dns.aliases") || key.starts_with("environment."))
      out += '\n' + key + '=' + text_of(instance.config, key);
  return out;
}

/// The host directories that it writes to. A renamed service keeps them all, also if its settings change.
std::string written_directories(const examined_instance& instance) {
  std::string out;
  for (const auto& device : instance.devices)
    if (!is_true(text_of(device, "readonly"))) out += host_directory_of(device);
  return out;
}

/// The keys of the applications that are the same service as another with the same data, by that data. Different
/// services may share data on purpose. A renamed Compose service keeps a DNS name, and a copy loses its aliases.
std::map<std::string, std::set<std::string>> rival_writers(const examined_server& server) {
  std::map<std::pair<std::string, std::string>, std::set<std::string>> by_dns_name, by_settings; // and by the data
  for (const auto& [key, instance] : server.instances)
    for (const auto& device : instance.devices) {
      auto data = runs_application(instance) ? written_data_of(instance, device) : "";
      if (data.empty()) continue;
      by_settings[{data, copied_settings(instance)}].insert(key);
      const auto directories = written_directories(instance);
      by_dns_name[{data, key + directories}].insert(key);
      for (const auto& alias : dns_aliases_of(instance))
        by_dns_name[{data, instance.project + '/' + alias + directories}].insert(key);
    }
  auto may_be_copy = [&](const std::string& key) { return dns_aliases_of(server.instances.at(key)).empty(); };
  std::map<std::string, std::set<std::string>> out;
  for (const auto& [of, keys] : by_dns_name)
    if (keys.size() > 1) out[of.first].insert(keys.begin(), keys.end());
  for (const auto& [of, keys] : by_settings)
    if (keys.size() > 1 && std::ranges::any_of(keys, may_be_copy)) out[of.first].insert(keys.begin(), keys.end());
  return out;
}

void examine_shared_data(diagnosis& found, const examined_server& server) {
  for (const auto& [data, keys] : rival_writers(server))
    found.add("warning", "shared data",
              "several instances of one application can write to " + data + ": " +
                  first_names({keys.begin(), keys.end()}) +
                  ". If one is a copy, or a service under its former name, they may have corrupted the data",
              {"troupe stop COPY", "troupe config device set COPY DEVICE readonly=true  # or delete it",
               "# check the application's data"});
}

outcome<void> examine_hidden_mounts(diagnosis& found, const examined_server& server) {
  std::set<std::string> mount_points;
  const auto table = TRY(read_whole_file("/proc/self/mountinfo"));
  for (auto line : split_nonempty(table, '\n'))
    if (auto fields = split(line, ' '); fields.size() > 4) mount_points.insert(mount_field(fields[4]));
  for (const auto& [key, instance] : server.instances)
    for (const auto& [name, device] : instance.devices.items()) {
      if (!runs_application(instance) || !is_true(text_of(device, "shift")) || device.contains("recursive")) continue;
      auto source = host_directory_of(device);
      auto below = mount_points.lower_bound(source + '/');
      if (source.empty() || below == mount_points.end() || !below->starts_with(source + '/')) continue;
      found.add("warning", "hidden mount",
                key + " does not see the file system on " + *below + ", because its disk " + name +
                    " is not recursive. Files that it has written there are hidden under that mount point",
                {"mount --bind " + source + " /mnt  # shows the hidden files",
                 "troupe config device set " + instance.typed() + ' ' + name +
                     " recursive=true  # or apply its Compose file again"});
    }
  return {};
}

/// The key of the instance, if the process forwards outside clients to an application of this server.
std::string instance_of_forwarder(const std::filesystem::path& process, const std::string& dir) {
  enum { program, owner, init_process, side, listen, connect };        // the arguments of troupe-proxy
  const auto line = read_whole_file(process / "cmdline").value_or(""); // the process may have ended
  const auto words = split(line, '\0');
  if (words.size() <= connect || !words[program].ends_with("/troupe-proxy") || words[side] != "application") return {};
  if (words[connect].find(":0.0.0.0:") == line.npos || words[listen].find(":127.") != line.npos) return {};
  auto rest = words[owner].substr(0, words[owner].rfind(' ')); // DIRECTORY [PROJECT_]NAME DEVICE
  std::error_code missing;
  if (!std::filesystem::equivalent(rest.substr(0, rest.rfind(' ')), dir, missing)) return {};
  std::string name{rest.substr(rest.rfind(' ') + 1)};
  auto separator = name.rfind('_');
  return separator == name.npos ? "default/" + name : name.replace(separator, 1, "/");
}

// A proxy process outlives the daemon, and so an upgrade.
void examine_forwarders(diagnosis& found, const examined_server& server) {
  namespace fs = std::filesystem;
  std::error_code unreadable; // only root sees the programs of these processes
  const auto current = fs::read_symlink(server.process + "/exe", unreadable).parent_path() / "troupe-proxy";
  std::set<std::string> keys;
  for (const auto& process : fs::directory_iterator{"/proc"})
    if (auto key = instance_of_forwarder(process, server.dir); server.instances.contains(key))
      if (!fs::equivalent(process.path() / "exe", current, unreadable) && !unreadable) keys.insert(key);
  for (const auto& key : keys)
    found.add("warning", "published ports",
              "the ports of " + key +
                  " are still forwarded by an earlier release. Up to 1.0.553, every outside client looks local to "
                  "the service, so check whom it has admitted",
              {"troupe restart " + server.instances.at(key).typed()});
}

} // namespace

outcome<void> examine_applications(diagnosis& found, const examined_server& server) {
  examine_shared_data(found, server);
  examine_forwarders(found, server);
  return examine_hidden_mounts(found, server);
}

} // namespace troupe

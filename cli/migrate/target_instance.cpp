#include "cli/migrate/target_instance.hpp"

#include "cli/base/fields.hpp"
#include "messages/disk_source.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"

namespace troupe {

using nlohmann::json;

namespace {

constexpr const char *source_key = "user.migrate.source", *since_key = "user.migrate.since";

bool is_root_device(const json& device) { return text_of(device, "type") == "disk" && text_of(device, "path") == "/"; }
std::string extra_disk_name(size_t index) { return "disk" + std::to_string(index); }
std::string disk_size_text(uint64_t bytes) { return size_text(std::max<uint64_t>((bytes + 511) / 512 * 512, 1 << 20)); }

outcome<void> create_or_plan(const invocation& call, const remote& on, const std::string& collection,
                             const json& body) {
  auto done = TRY(on.at.change("POST", on.url(collection, call.flag("--dry-run") ? "plan=true" : ""), body));
  if (!call.flag("--dry-run") || done.value("possible", false)) return {};
  return fail(fault::invalid, done.value("/restrictions/0/message"_json_pointer, ""));
}

std::vector<std::string> planned_settings(const json& request) {
  std::vector<std::string> out;
  for (const auto& [key, value] : request["config"].items())
    if (!key.starts_with("user.migrate.") && key != "security.protection.start")
      out.push_back(key + '=' + value.get<std::string>());
  for (const auto& [name, device] : request["devices"].items()) {
    auto& line = out.emplace_back("device " + name + ':');
    for (const auto& [key, value] : device.items()) line += ' ' + key + '=' + value.get<std::string>();
  }
  return out;
}

class instance_request {
public:
  instance_request(const invocation& call, const target_instance& target, migration_source& from,
                   const std::string& source_id)
      : call_{call}, target_{target}, on_{target.on}, from_{from}, source_id_{source_id} {}

  outcome<json> build() && {
    auto profiles = call_.all("--profile").empty() ? std::vector<std::string>{"default"} : call_.all("--profile");
    for (auto& name : profiles)
      inherited_.update(TRY(on_.at.get(on_.url("/1.0/profiles/" + percent_encoded(name))))["devices"]);
    json config(from_.config);
    for (auto& setting : call_.all("--config")) {
      if (setting.find('=') == setting.npos) return call_.misuse("--config expects KEY=VALUE, not \"" + setting + '"');
      config[setting.substr(0, setting.find('='))] = setting.substr(setting.find('=') + 1);
    }
    config.update(
        {{source_key, source_id_}, {since_key, std::to_string(time(nullptr))}, {"security.protection.start", "true"}});
    TRY(add_disks());
    add_nics();
    return json{{"name", target_.name},
                {"type", from_.tree ? "container" : "virtual-machine"},
                {"architecture", from_.architecture},
                {"source", {{"type", "none"}}},
                {"profiles", profiles},
                {"config", config},
                {"devices", devices_}};
  }

private:
  // The volume may be of an earlier run that could not create the instance.
  outcome<void> create_volume(const std::string& pool, const std::string& name, uint64_t bytes) {
    auto collection = "/1.0/storage-pools/" + percent_encoded(pool) + "/volumes/custom";
    if (auto there = on_.at.get(on_.url(collection + '/' + percent_encoded(name)));
        there && config_of(*there, source_key) == source_id_)
      return {};
    json volume{{"name", name},
                {"content_type", "block"},
                {"config", {{"size", disk_size_text(bytes)}, {source_key, source_id_}}}};
    auto made = create_or_plan(call_, on_, collection, volume);
    return made ? outcome<void>{}
                : fail(made.error().code, "Cannot create the volume " + name + ": " + made.error().message);
  }

  outcome<void> add_disks() {
    auto inherited = std::find_if(inherited_.begin(), inherited_.end(), is_root_device);
    bool is_inherited = inherited != inherited_.end();
    auto& root = devices_[is_inherited ? inherited.key() : "root"] =
        is_inherited ? *inherited : json{{"type", "disk"}, {"path", "/"}};
    if (call_.flag("--storage")) root["pool"] = call_.text("--storage");
    auto pool = text_of(root, "pool");
    if (pool.empty()) return call_.misuse("The profiles have no root disk; name a pool with --storage");
    if (!from_.disks.empty()) root["size"] = disk_size_text(from_.disks[0].blocks->size());
    if (call_.flag("--size")) root["size"] = call_.text("--size");
    for (size_t i = 0; i < from_.disks.size(); ++i) {
      auto volume = target_.name + '-' + extra_disk_name(i);
      if (i > 0) TRY(create_volume(pool, volume, from_.disks[i].blocks->size()));
      auto& device =
          i == 0 ? root : devices_[extra_disk_name(i)] = {{"type", "disk"}, {"pool", pool}, {"source", volume}};
      if (!from_.disks[i].bus.empty()) device["io.bus"] = from_.disks[i].bus;
    }
    return {};
  }

  // The source's NICs take the places of the profiles' NICs, in order.
  void add_nics() {
    std::vector<std::string> places;
    for (auto& [name, device] : inherited_.items())
      if (text_of(device, "type") == "nic") places.push_back(name);
    auto& networks = call_.all("--network");
    for (size_t i = 0; i < std::max(from_.nics.size(), networks.size()); ++i) {
      auto nic = i < from_.nics.size() ? from_.nics[i] : source_nic{};
      if (i >= places.size() && i >= networks.size()) {
        from_.notes.push_back("NIC " + std::to_string(i + 1) + " of the source is left out; add another --network");
        continue;
      }
      auto& device = devices_[i < places.size() ? places[i] : "eth" + std::to_string(i)];
      device = i < networks.size() ? json{{"type", "nic"}, {"network", networks[i]}} : inherited_[places[i]];
      if (!nic.hwaddr.empty() && !call_.flag("--new-macs")) device["hwaddr"] = nic.hwaddr;
      if (!nic.name.empty() && from_.tree) device["name"] = nic.name;
    }
    if (!from_.tree && !from_.nics.empty())
      from_.notes.push_back("The guest may give its NICs other names, and need its network configuration changed");
  }

  const invocation& call_;
  const target_instance& target_;
  const remote& on_;
  migration_source& from_;
  const std::string& source_id_;
  json inherited_ = json::object(), devices_ = json::object();
};

} // namespace

std::string target_instance::url(const char* below) const {
  return on.url("/1.0/instances/" + percent_encoded(name) + below);
}

outcome<target_instance> target_instance::find_or_create(const invocation& call, const remote_name& where,
                                                         migration_source& from, const std::string& source_id) {
  target_instance out{where.on, where.name};
  auto found = out.on.at.get(out.url());
  if (!found && found.error().code == fault::not_found) {
    auto request = TRY(instance_request{call, out, from, source_id}.build());
    bool is_dry = call.flag("--dry-run");
    if (is_dry) out.planned = planned_settings(request);
    for (size_t i = 1; is_dry && i < from.disks.size(); ++i) request["devices"].erase(extra_disk_name(i));
    TRY(create_or_plan(call, out.on.targeted(call), "/1.0/instances", request));
    out.is_new = true;
    if (is_dry) return out;
    found = out.on.at.get(out.url());
  }
  auto instance = TRY(std::move(found));
  if (config_of(instance, source_key) != source_id)
    return fail(fault::already_exists,
                "The instance \"" + out.name + "\" exists, and is not an unfinished migration of this source");
  if (text_of(instance, "status") != "Stopped")
    return fail(fault::wrong_state, "The instance \"" + out.name + "\" must be stopped");
  out.created_at = parse_number<time_t>(config_of(instance, since_key)).value_or(0);
  for (auto& [device_name, device] : instance["expanded_devices"].items())
    if (is_root_device(device)) out.disks.push_back(device_name);
  while (out.disks.size() < from.disks.size()) out.disks.push_back(extra_disk_name(out.disks.size()));
  return out;
}

outcome<void> target_instance::complete(const migration_source& from) const {
  auto instance = TRY(on.at.get(url()));
  if (!from.uefi_variables.empty() && config_of(instance, "boot.mode").starts_with("uefi")) {
    auto store = TRY(on.at.get(url("/uefi-vars")));
    store["variables"].update(from.uefi_variables);
    TRY(on.at.change("PUT", url("/uefi-vars"), store));
  }
  for (size_t i = 1; i < from.disks.size(); ++i) {
    auto& device = instance["expanded_devices"][disks[i]];
    auto volume = "/1.0/storage-pools/" + percent_encoded(text_of(device, "pool")) + "/volumes/custom/" +
                  percent_encoded(parse_disk_source(text_of(device, "source")).volume);
    TRY(on.at.change("PATCH", on.url(volume), {{"config", {{source_key, ""}}}}));
  }
  return on.at
      .change("PATCH", url(), {{"config", {{source_key, ""}, {since_key, ""}, {"security.protection.start", ""}}}})
      .map([](auto&&) {});
}

} // namespace troupe

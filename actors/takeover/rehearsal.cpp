#include "actors/instances/plans/arrivals.hpp"
#include "actors/instances/plans/instance_copy.hpp"
#include "actors/projects/instance_admission.hpp"
#include "actors/records/location.hpp"
#include "actors/records/names.hpp"
#include "actors/resources/hooks.hpp"
#include "actors/resources/planner.hpp"
#include "actors/takeover/inventory.hpp"
#include "messages/json_read.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

using json = nlohmann::json;

json fields_of_entry(const json& entry, std::initializer_list<const char*> names) {
  auto out = json::object();
  for (const auto* name : names)
    if (entry.contains(name) && !entry[name].is_null()) out[name] = entry[name];
  return out;
}

/// In the order of cli/takeover/move_in.cpp. Pools and networks are only assumed, because the old server still has them
/// on the host.
class switch_rehearsal {
public:
  switch_rehearsal(const services& with, json& inventory) : with_{with}, all_{inventory} {}

  void run() {
    for (auto project : all_["projects"]) {
      auto features = foreign_config(project);
      std::erase_if(features, [](auto& entry) { return !entry.first.starts_with("features."); });
      for (const auto* key : {"features.images", "features.profiles", "features.storage.volumes"})
        features.emplace(key, "false");
      project["config"] = features;
      if (!records_.get(table::projects, project.value("name", ""))) plan("project", project);
    }
    for (const auto& pool : all_["pools"]) assume<schema::PoolSpec>(table::pools, pool.at("name"), pool);
    for (auto [section, type] : {std::pair{"zones", "network_zone"},
                                 {"records", "network_zone_record"},
                                 {"address_sets", "network_address_set"}})
      plan_all(section, type);
    for (const auto& acl : all_["acls"]) plan("network_acl", fields_of_entry(acl, {"name", "project"}));
    for (const auto& network : all_["networks"]) assume<schema::NetworkSpec>(table::networks, key_of(network), network);
    for (auto [section, type] : {std::pair{"peers", "network_peer"},
                                 {"forwards", "network_forward"},
                                 {"load_balancers", "network_load_balancer"},
                                 {"acls", "network_acl"}})
      plan_all(section, type);
    for (const auto& volume : all_["volumes"])
      assume<schema::VolumeSpec>(table::custom_volumes, key_of(volume, volume.value("pool", "") + '/'), volume);
    plan_all("profiles", "profile");
    for (const auto& instance : all_["instances"]) {
      note("Instance", instance, check_instance(instance));
      assume<schema::InstanceSpec>(table::instances, key_of(instance), instance);
    }
    plan_all("projects", "project");
  }

private:
  static std::string key_of(const json& entry, const std::string& between = "") {
    return in_project(entry.value("project", "default"), between + entry.value("name", ""));
  }

  // What an OVN network allocates is not assumed, so the real switch may accept more.
  void note(const std::string& noun, const json& entry, const outcome<void>& valid) {
    if (valid) return;
    bool is_certain = std::ranges::none_of(all_["networks"], [](const json& one) { return one.at("type") == "ovn"; });
    all_[is_certain ? "obstacles" : "differences"].push_back(
        title_of_entry(noun.c_str(), entry) + (is_certain ? ": " : " may fail the switch: ") + valid.error().message);
  }

  template <class Spec>
  void assume(table where, const std::string& key, const json& entry) {
    auto fields = fields_of_entry(
        entry, {"name", "project", "type", "driver", "content_type", "pool", "config", "devices", "profiles"});
    fields["location"] = own_location(records_);
    auto spec = message_from<Spec>(fields);
    note("Resource", entry, spec.map([&](const auto& record) { records_.add(std::array{put(where, key, record)}); }));
  }

  outcome<void> plan_change_of(const resource_kind& kind, const json& entry) {
    resource_id id{&kind, entry.value("project", "default"), {}};
    auto collection = entry.value("collection", ""); // of a nested kind: /1.0/KIND/PARENT/KIND
    if (auto parts = split_nonempty(collection, '/'); parts.size() == 4) id.names.emplace_back(parts[2]);
    auto own = id.below(entry.value("name", entry.value("listen_address", "")));
    bool exists = records_.get(own.place().first, own.key()).has_value();
    capnp::MallocMessageBuilder memory;
    auto body = memory.initRoot<capnp::DynamicStruct>(hooks_of(kind).spec);
    TRY(read_json(entry, body));
    change_resource request{std::make_shared<header>(header{.project = id.project}),
                            kind,
                            exists ? change_verb::UPDATE : change_verb::CREATE,
                            {.names = exists ? own.names : id.names, .body = body.asReader()}};
    auto planned = TRY(plan_resource(with_, records_, request));
    records_.add(planned->commit.writes);
    return {};
  }

  void plan(const char* type, const json& entry) {
    const auto& kind = *find_resource_kind(type);
    note(std::string{kind.title}, entry, plan_change_of(kind, entry));
  }

  void plan_all(const char* section, const char* type) {
    for (const auto& entry : all_[section]) plan(type, entry);
  }

  outcome<void> check_instance(const json& instance) const {
    auto type =
        instance.at("type") == "container" ? schema::InstanceType::CONTAINER : schema::InstanceType::VIRTUAL_MACHINE;
    auto draft_of = [&](const json& entry, const std::string& name) {
      auto settings = fields_of_entry(entry, {"profiles", "devices"});
      instance_draft out{instance.at("project"),
                         name,
                         type,
                         settings.value("profiles", std::vector<std::string>{}),
                         foreign_config(entry),
                         settings.value("devices", device_map{})};
      std::erase_if(out.config, [](auto& one) { return one.first.starts_with("volatile."); });
      out.carried_over = !name.empty();
      return out;
    };
    TRY(check_instance_name(instance.value("name", "")));
    TRY(admit(records_, internal_header()->who, draft_of(instance, instance.at("name"))).map([](auto&&) {}));
    for (const auto& taken : instance.at("snapshots")) {
      auto name = taken.value("name", "");
      auto draft = draft_of(taken, "");
      auto effective = expand(records_, draft.project, draft.profiles, {}, draft.devices).devices;
      if (root_disk(effective) == nullptr) effective["root"] = {{"type", "disk"}, {"path", "/"}};
      draft.devices = with_root_in(effective, draft.devices, instance.at("pool"));
      auto valid = check_plain_name("Snapshot", name.substr(name.rfind('/') + 1)).and_then([&] {
        return judge_snapshot(records_, draft);
      });
      if (!valid) return fail(valid.error().code, "its snapshot " + name + ": " + valid.error().message);
    }
    return {};
  }

  const services& with_;
  json& all_;
  snapshot records_ = with_.db.read();
};

} // namespace

void rehearse_records(const services& with, json& inventory) { switch_rehearsal{with, inventory}.run(); }

} // namespace troupe

#include "net/ovn/vswitch_rows.hpp"

#include "messages/try.hpp"
#include "net/ovn/ovn_tables.hpp"
#include "runtime/base/text.hpp"

#include <filesystem>
#include <future>

namespace troupe {
namespace {

constexpr char mappings_key[] = "ovn-bridge-mappings", index_key[] = "troupe-ifindex", bridge_key[] = "troupe-bridge";

std::string vswitch_prefix(const std::string& daemon_id) { return "troupe_" + daemon_id + '_'; }

class vswitch_planner {
public:
  vswitch_planner(const ovsdb_replica& has, const vswitch_setup& wanted)
      : has_{has}, wanted_{wanted}, rows_{vswitch_prefix(wanted.daemon_id)} {
    for (auto* table : {&vswitch::port, &vswitch::interface})
      for (auto& [uuid, row] : has.rows(table->name))
        if (!row.at("external_ids", ovsdb_key_name).starts_with(rows_.prefix)) foreign_names_.insert(row.text("name"));
  }

  vswitch_plan plan(ovsdb_transaction& to) && {
    auto& root = has_.only_row(vswitch::root.name);
    if (root.number("cur_cfg") < root.number("next_cfg")) removed_ = wanted_.removed;
    adopt_foreign_rows();
    for (auto& [name, port] : wanted_.nics)
      add_port(wanted_.integration_bridge, name, {{"iface-id", port}, {bridge_key, wanted_.integration_bridge}});
    for (auto& uplink : wanted_.uplinks)
      if (!uplink.port.empty()) add_uplink_bridge(uplink);
    to.reconcile(has_, rows_);
    plan_mappings(to);
    note_removals(to);
    return {std::move(problems_), std::move(removed_)};
  }

private:
  // Any bridge may have a port of ours, for example after the integration bridge was changed.
  void adopt_foreign_rows() {
    for (auto& [uuid, row] : has_.rows(vswitch::root.name)) rows_.rows["root"] = {{}, &vswitch::root, uuid};
    for (auto& [uuid, row] : has_.rows(vswitch::bridge.name))
      if (!row.at("external_ids", ovsdb_key_name).starts_with(rows_.prefix))
        rows_.rows[bridges_[row.text("name")] = "bridge " + uuid] = {{}, &vswitch::bridge, uuid};
  }

  void add_port(const std::string& bridge, const std::string& name, config_map ids, const char* type = "") {
    if (!bridges_.contains(bridge))
      return void(problems_[name] = "Open vSwitch has no bridge " + bridge + "; ovn-controller creates it");
    if (foreign_names_.contains(name)) return void(problems_[name] = "Open vSwitch already has a port " + name);
    auto index = wanted_.indexes.find(name);
    auto* known = has_.find(vswitch::interface.name, rows_.prefix + "interface_" + name);
    if (index != wanted_.indexes.end() && index->second != 0) ids[index_key] = std::to_string(index->second);
    auto has_changed = [&](const char* key) {
      auto before = known ? known->at("external_ids", key) : "";
      return !before.empty() && before != get(ids, key);
    };
    // ovn-controller claims a new Interface row, but does not notice one that moves to its bridge.
    bool is_replaced = wanted_.replaced.contains(name) || has_changed(index_key) || has_changed(bridge_key);
    if (removed_.contains(name) || (known && is_replaced)) return;
    auto interface =
        rows_.add(vswitch::interface, "interface_" + name, {{{"name", name}, {"type", type}, {"external_ids", ids}}});
    rows_.insert(bridges_.at(bridge), "ports",
                 rows_.add(vswitch::port, "port_" + name, {{{"name", name}, {"interfaces", interface}}}));
  }

  // Patch ports connect only bridges of one datapath.
  void add_uplink_bridge(const host_uplink& uplink) {
    auto* integration = has_.find(vswitch::bridge.name, wanted_.integration_bridge);
    if (!integration || !rows_.rows.contains("root")) return add_port(wanted_.integration_bridge, uplink.port, {});
    if (!bridges_.contains(uplink.bridge)) {
      ovsdb_row row{{{"name", uplink.bridge}, {"datapath_type", integration->text("datapath_type")}}};
      rows_.insert("root", "bridges",
                   bridges_[uplink.bridge] = rows_.add(vswitch::bridge, "bridge_" + uplink.bridge, row));
      add_port(uplink.bridge, uplink.bridge, {}, "internal");
    }
    add_port(uplink.bridge, uplink.port, {});
  }

  void note_removals(ovsdb_transaction& to) {
    auto before = removed_.size();
    has_.each_keyed(rows_.prefix + "interface_", [&](const std::string& key, const auto& it) {
      if (!rows_.rows.contains(key)) removed_.insert(it.row->text("name"));
    });
    if (removed_.size() > before) to.increment(vswitch::root, "next_cfg");
  }

  // A second key lists the entries that are ours.
  void plan_mappings(ovsdb_transaction& to) const {
    auto& ids = has_.only_row(vswitch::root.name).entries("external_ids");
    auto own_key = rows_.prefix + "mappings";
    auto all = words_of(get(ids, mappings_key));
    std::vector<std::string> own;
    for (auto& uplink : wanted_.uplinks)
      if (bridges_.contains(uplink.bridge)) own.push_back(uplink.physical_network + ':' + uplink.bridge);
    auto is_mapped = [&](auto& entry) { return std::ranges::count(all, entry) > 0; };
    if (joined(own, ",") == get(ids, own_key) && std::ranges::all_of(own, is_mapped)) return;
    for (auto& list : {words_of(get(ids, own_key)), own})
      for (auto& entry : list) std::erase(all, entry);
    all.insert(all.end(), own.begin(), own.end());
    to.set_entries(vswitch::root, "external_ids", {{mappings_key, joined(all, ",")}, {own_key, joined(own, ",")}});
  }

  const ovsdb_replica& has_;
  const vswitch_setup& wanted_;
  wanted_rows rows_;
  std::set<std::string> foreign_names_;
  config_map bridges_; // name -> key in `rows_`
  config_map problems_;
  std::set<std::string> removed_;
};

outcome<void> remove_vswitch_rows(const std::string& daemon_id) {
  constexpr std::chrono::seconds patience{10};
  std::promise<ovsdb_event> first;
  std::promise<outcome<void>> removed;
  std::once_flag once;
  ovsdb_client client{vswitch_endpoint(), vswitch::tables,
                      [&](ovsdb_event event) { std::call_once(once, [&] { first.set_value(std::move(event)); }); }};
  auto event = first.get_future().get();
  if (event.what != ovsdb_event::connected)
    return fail(fault::unavailable, "Cannot reach Open vSwitch at " + event.problem);
  ovsdb_replica has;
  has.apply(std::move(event.changes));
  ovsdb_transaction change;
  plan_vswitch(change, has, {daemon_id});
  if (change.operations().empty()) return {};
  client.transact(change.operations(), [&](const outcome<void>& done) { removed.set_value(done); });
  auto result = removed.get_future();
  if (result.wait_for(patience) != std::future_status::ready)
    return fail(fault::timed_out, "Open vSwitch does not answer");
  return result.get();
}

} // namespace

ovsdb_endpoint vswitch_endpoint() {
  auto* directory = ::secure_getenv("OVS_RUNDIR");
  auto path = std::string{directory ? directory : "/run/openvswitch"} + "/db.sock";
  return {"Open_vSwitch", {{ovsdb_address::unix_socket, path, 0, "unix:" + path}}};
}

vswitch_plan plan_vswitch(ovsdb_transaction& to, const ovsdb_replica& has, const vswitch_setup& wanted) {
  return vswitch_planner{has, wanted}.plan(to);
}

bool is_plugged(const ovsdb_replica& has, const std::string& daemon_id, const std::string& host_name,
                const std::string& port) {
  auto* row = has.find(vswitch::interface.name, vswitch_prefix(daemon_id) + "interface_" + host_name);
  return row && row->at("external_ids", "iface-id") == port;
}

outcome<void> clear_vswitch(const uplink_host& host) {
  std::error_code ignored;
  if (!std::filesystem::exists(host.note, ignored)) return {};
  TRY(prepare_uplinks(host, {}));
  TRY(remove_vswitch_rows(host.daemon_id));
  std::filesystem::remove(host.note, ignored);
  return {};
}

} // namespace troupe

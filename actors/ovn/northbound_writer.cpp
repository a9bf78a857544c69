// Keeps the northbound database equal to the records. One run compares the networks that may have changed on either
// side, and writes all differences in one transaction. What changes meanwhile shares the next run.

#include "actors/networks/dependent_kinds.hpp"
#include "actors/networks/ovn_setup_reader.hpp"
#include "actors/ovn/ovn_data.hpp"
#include "actors/records/network_records.hpp"
#include "net/ovn/northbound_rows.hpp"

namespace troupe {
namespace {

struct planned_network {
  network_id id; // empty: the rows belong to no network
  outcome<wanted_rows> rows;
  size_t digest = 0;
};
using writer_plan = std::map<std::string, planned_network>; // by prefix

struct writer_scope {
  std::string owner;
  std::set<network_id> networks;
  std::set<std::string> prefixes;
  bool all;
  std::set<network_id> written_sets = {};
};

// A peer's routes follow the network's NICs, and so does each ACL that names a peer.
std::set<network_id> with_peers(const snapshot& records, std::set<network_id> networks) {
  std::set<std::string> projects;
  for (auto& id : std::set{networks})
    for (auto& peer : peered_networks(records, id)) projects.insert(peer.project);
  for (auto& project : projects)
    for (auto& network : ovn_networks_in(records, project)) networks.insert(network.id());
  return networks;
}

bool is_address_set(const network_id& id) { return id.name.starts_with('$'); }

// OVN has the address sets of each project with OVN networks, and those of default, whose ACLs other projects impose.
void plan_address_sets(writer_plan& out, const snapshot& records, writer_scope& scope) {
  std::set<std::string> projects{"default"};
  std::set<network_id> wanted;
  for (const auto& id : scope.networks) projects.insert(id.project);
  for (const auto& project : projects)
    if (auto keys = keys_of(records, network_tables().address_sets, project + '/');
        !keys.empty() && !ovn_networks_in(records, project == "default" ? "" : project).empty())
      for (const auto& key : keys) wanted.insert({project, '$' + network_id::of_key(key).name});
  for (const auto& id : scope.written_sets)
    if (auto prefix = ovn_names{scope.owner, id}.prefix; projects.contains(id.project) && !wanted.contains(id))
      out.emplace(prefix, planned_network{{}, wanted_rows{prefix}});
  for (const auto& id : wanted) {
    if (scope.written_sets.contains(id) && !scope.networks.contains(id) && !scope.all) continue;
    auto set = *load<schema::NetworkAddressSet>(records, network_tables().address_sets,
                                                in_project(id.project, id.name.substr(1)));
    auto rows = address_set_rows({scope.owner, id},
                                 address_list_of(set.read([](auto it) { return to_vector(it.getAddresses()); })));
    auto digest = rows.digest();
    out.insert_or_assign(ovn_names{scope.owner, id}.prefix, planned_network{id, std::move(rows), digest});
  }
  std::erase_if(scope.networks, [&](const auto& id) { return wanted.contains(id); });
}

writer_plan plan_networks(const snapshot& records, writer_scope scope) {
  if (scope.all || !scope.prefixes.empty())
    for (auto& network : ovn_networks_in(records))
      if (scope.all || scope.prefixes.contains(ovn_names{scope.owner, network.id()}.prefix))
        scope.networks.insert(network.id());
  writer_plan out;
  if (ovn_owner(records) != scope.owner) return out;
  for (auto& prefix : scope.prefixes) out.emplace(prefix, planned_network{{}, wanted_rows{prefix}});
  plan_address_sets(out, records, scope);
  for (auto& id : with_peers(records, scope.networks)) {
    auto prefix = ovn_names{scope.owner, id}.prefix;
    auto network = ovn_network(records, id);
    auto rows = network ? read_ovn_setup(records, *network).map(northbound_rows) : wanted_rows{prefix};
    auto digest = rows ? rows->digest() : 0;
    out.insert_or_assign(prefix, planned_network{network ? id : network_id{}, std::move(rows), digest});
  }
  return out;
}

std::set<std::string> prefixes_in_database(const ovn_data& me) {
  std::set<std::string> out;
  me.northbound->replica().each_keyed(ovn_names::owner_prefix(me.owner),
                                      [&](auto& key, auto&) { out.insert(ovn_names::prefix_in(me.owner, key)); });
  out.erase("");
  return out;
}

writer_scope take_scope(ovn_data& me) {
  writer_scope out{me.owner, std::exchange(me.stale, {}), {}, std::exchange(me.all_stale, false)};
  auto touched = std::exchange(me.touched, {});
  for (auto& prefix : out.all ? prefixes_in_database(me) : touched)
    if (auto known = me.written.find(prefix); known != me.written.end())
      out.networks.insert(known->second.first);
    else
      out.prefixes.insert(prefix);
  for (auto& [id, why] : me.refused) out.networks.insert(id);
  for (const auto& [prefix, it] : me.written)
    if (is_address_set(it.first)) out.written_sets.insert(it.first);
  return out;
}

// Without networks and rows, nothing needs OVN any more, and its connections end.
void release_owner(const ovn_ptr& me) {
  if (!me->written.empty() || !me->northbound->is_connected() || !prefixes_in_database(*me).empty()) return;
  auto records = me->with.db.read();
  if (ovn_owner(records) != me->owner || !ovn_networks_in(records).empty()) return;
  auto change = in_turn_with_networks(records);
  erase_all(change, records, table::ovn);
  commit(me->self, me->with, change, [me](const outcome<void>& done) {
    if (!done && done.error().code == fault::precondition) me->writer->request();
  });
}

class writer_run : public std::enable_shared_from_this<writer_run> {
public:
  writer_run(ovn_ptr me, writer_plan plan, when_repaired then)
      : me_{std::move(me)}, plan_{std::move(plan)}, then_{std::move(then)} {}

  void start() {
    std::vector<std::string> prefixes;
    for (auto& [prefix, it] : plan_) it.rows ? prefixes.push_back(prefix) : refuse(it, it.rows.error());
    groups_ = {std::move(prefixes)};
    write_next();
  }

private:
  void write_next() {
    if (groups_.empty() || !me_->writes || !me_->northbound->is_connected()) return finish();
    auto group = std::move(groups_.back());
    groups_.pop_back();
    ovsdb_transaction change;
    std::map<std::string, size_t> differences;
    for (auto& prefix : group)
      differences[prefix] = change.reconcile(me_->northbound->replica(), *plan_.at(prefix).rows);
    if (!change.operations().empty()) change.increment(northbound::global, "nb_cfg");
    me_->northbound->transact(change, [run = shared_from_this(), differences](const outcome<void>& done) {
      for (auto& [prefix, count] : differences) run->note(prefix, count, done, differences.size() > 1);
      run->write_next();
    });
  }

  // One network that the database refuses must not hold up the others, so each then gets its own transaction.
  void note(const std::string& prefix, size_t differences, const outcome<void>& done, bool was_shared) {
    auto& it = plan_.at(prefix);
    if (done || differences == 0) return accept(prefix, differences);
    if (done.error().code == fault::unavailable) return; // the next connection compares everything
    was_shared ? groups_.push_back({prefix}) : refuse(it, done.error());
  }

  void accept(const std::string& prefix, size_t differences) {
    auto& it = plan_.at(prefix);
    std::erase_if(me_->refused, [&](auto& entry) { return ovn_names{me_->owner, entry.first}.prefix == prefix; });
    if (it.id.name.empty()) return void(me_->written.erase(prefix));
    auto before = std::exchange(me_->written[prefix], {it.id, it.digest});
    if (differences == 0 || before.second != it.digest) return;
    if (is_address_set(it.id)) return log().warn("The address set {} was repaired in OVN", it.id.key());
    header head;
    head.project = it.id.project;
    config_map context{{"repairs", "restored " + std::to_string(differences) + " rows in OVN"}};
    log().warn("Network {} was repaired: {}", it.id.key(), context["repairs"]);
    repairs_.events.push_back(lifecycle_event(head, "network", it.id.name, "network-repaired", it.id.url(), context));
  }

  void refuse(const planned_network& it, const error& why) {
    problem_ = "OVN's northbound database at " + me_->northbound->address() + " has not taken a change: " + why.message;
    if (it.id.name.empty()) return void(me_->touched.insert(it.rows->prefix));
    me_->refused[it.id] = problem_;
    problem_ = "Network " + it.id.key() + ": " + problem_;
  }

  void finish() {
    if (!repairs_.events.empty()) propose_quietly(me_->self, me_->with, repairs_);
    if (me_->writes) release_owner(me_);
    then_({!repairs_.events.empty(), problem_});
    answer_waiters(me_);
  }

  ovn_ptr me_;
  writer_plan plan_;
  when_repaired then_;
  std::vector<std::vector<std::string>> groups_; // of prefixes that share a transaction
  batch repairs_;
  std::string problem_;
};

} // namespace

void write_northbound(const ovn_ptr& me, const when_repaired& then) {
  if (!me->writes || !me->northbound->is_connected()) return then({});
  on_blocking_thread(
      me->self, me->with,
      [&db = me->with.db, scope = take_scope(*me)]() -> outcome<writer_plan> {
        return plan_networks(db.read(), scope);
      },
      [me, then](outcome<writer_plan> plan) {
        if (plan) return std::make_shared<writer_run>(me, std::move(*plan), then)->start();
        me->all_stale = true;
        then({false, plan.error().message});
      });
}

} // namespace troupe

#include "actors/store/id_upkeep.hpp"

#include "actors/records/cluster_features.hpp"
#include "actors/records/record_changes.hpp"
#include "actors/records/refresh_guard.hpp"
#include "actors/records/versioned_ids.hpp"
#include "runtime/base/uuid.hpp"
#include "runtime/log.hpp"
#include "runtime/test_points.hpp"

#include <map>
#include <set>

namespace troupe {
namespace {

bool lacks_id(const message<schema::Event>& event) {
  return event.read([](auto e) { return e.getType() == schema::Event::Type::LIFECYCLE && e.getOrigin() == 0; });
}

class id_keeper {
public:
  id_keeper(const snapshot& records, batch& change) : records_{records}, change_{change} {}

  void run(bool is_final) {
    auto changes = record_changes(records_, change_);
    for (const auto& one : change_.writes)
      if (one.where == table::resource_ids && one.value) wanted_[one.key] = versioned_id::parse(*one.value);
    for (const auto& one : changes)
      if (one.to.empty()) deleted_.emplace(one.where, one.from);
    std::vector<write> erased, stored;
    for (const auto& one : changes) {
      auto it = id_after(one);
      auto address = one.address();
      by_path_.emplace(address.path,
                       subject{address.project, {one.where, one.to.empty() ? one.from : one.to}, it, one.to.empty()});
      if (!one.from.empty() && !one.to.empty() && one.from != one.to)
        by_path_.emplace(one.former_address().path,
                         subject{one.former_address().project, {one.where, one.from}, it, true});
      if (is_final) add_writes(one, it, erased, stored);
      if (is_final) follow_original(one, erased, stored);
      if (!is_final && one.from.empty()) stored.push_back(put_id({one.where, one.to}, it));
    }
    for (auto& event : change_.events)
      if (lacks_id(event)) name_subject(event);
    if (!writes_resources(change_)) return;
    std::erase_if(change_.writes, [](const write& one) { return one.where == table::resource_ids; });
    for (auto* part : {&erased, &stored}) std::ranges::move(*part, std::back_inserter(change_.writes));
  }

private:
  struct subject {
    std::string project;
    record_key record;
    versioned_id it;
    bool is_gone = false;
  };

  versioned_id id_after(const record_change& one) const {
    auto it = one.from.empty() ? versioned_id{} : id_of_record(records_, {one.where, one.from});
    if (!it.id.empty() || one.to.empty()) return {it.id, it.version + 1};
    auto at = wanted_.find(id_key({one.where, one.to}));
    if (at == wanted_.end() || !is_uuid(at->second.id)) return {make_uuid_v4(), 1};
    auto holder = record_with_id(records_, at->second.id);
    return !holder || deleted_.contains(*holder) ? at->second : versioned_id{make_uuid_v4(), 1};
  }

  void add_writes(const record_change& one, const versioned_id& it, std::vector<write>& erased,
                  std::vector<write>& stored) const {
    if (!one.from.empty() && one.from != one.to)
      erased.push_back(erase(table::resource_ids, id_key({one.where, one.from})));
    if (one.to.empty()) return erased.push_back(erase(table::resource_ids, key_of_id(it.id)));
    stored.push_back(put_id({one.where, one.to}, it));
    if (one.from != one.to || !record_with_id(records_, it.id))
      stored.push_back(put_place_of_id({one.where, one.to}, it.id));
  }

  void follow_original(const record_change& one, std::vector<write>& erased, std::vector<write>& stored) const {
    if (one.from.empty() || one.from == one.to) return;
    auto key = original_key({one.where, one.from});
    auto original = records_.get(table::counters, key);
    if (!original) return;
    erased.push_back(erase(table::counters, key));
    if (!one.to.empty()) stored.push_back(record_original({one.where, one.to}, std::string{*original}));
  }

  // The event's project is that of the request, which may inherit the resource or move it to another one.
  std::optional<subject> subject_of(schema::Event::Reader event) const {
    std::string path{view(event.getSource()).substr(0, view(event.getSource()).find("?project="))};
    auto fit = [&](const auto& one) {
      return std::pair{one.second.is_gone == view(event.getAction()).ends_with("-deleted"),
                       one.second.project == view(event.getProject())};
    };
    if (auto [first, end] = by_path_.equal_range(path); first != end)
      return std::max_element(first, end, [&](auto& a, auto& b) { return fit(a) < fit(b); })->second;
    auto found = record_on_path(records_, view(event.getProject()), path);
    if (!found || (!found->is_exact && found->record.first == table::pools)) return std::nullopt;
    return subject{"", found->record, id_of_record(records_, found->record)};
  }

  void name_subject(message<schema::Event>& event) const {
    auto of = event.read([&](auto e) { return subject_of(e); });
    if (!of || of->it.id.empty()) return;
    auto parent = resource_table_of(of->record.first)->parent;
    const auto& key = of->record.second;
    event = changed(event, [&](schema::Event::Builder e) {
      e.setResourceId(of->it.id);
      e.setResourceVersion(of->it.version);
      if (parent) e.setParentId(id_of_record(records_, {*parent, key.substr(0, key.rfind('/'))}).id);
    });
  }

  const snapshot& records_;
  batch& change_;
  std::map<std::string, versioned_id> wanted_; // by id_key
  std::set<record_key> deleted_;
  std::multimap<std::string, subject> by_path_;
};

// A damaged record must not end the store for everybody, and must stay deletable.
void run_id_keeper(const snapshot& records, batch& change, bool is_final) try {
  if (!writes_resources(change) && std::ranges::none_of(change.events, lacks_id)) return;
  if (records.get(table::resource_ids, ids_state_key)) return id_keeper{records, change}.run(is_final);
  std::erase_if(change.writes, [](const write& one) { return one.where == table::resource_ids; });
} catch (const std::exception& broken) {
  log().error("Cannot update the IDs of a change: {}", broken.what());
}

} // namespace

void keep_ids(const snapshot& records, batch& change) { run_id_keeper(records, change, true); }
void propose_ids(const snapshot& records, batch& change) { run_id_keeper(records, change, false); }

std::optional<batch> next_id_migration(const snapshot& records) {
  constexpr size_t writes_max = 1000;
  if (has_ids(records) || !all_members_have_format(records, ids_format)) return std::nullopt;
  batch out{{unchanged(records, table::resource_ids, ids_state_key)}};
  if (!out.conditions.front().value) return batch{out.conditions, {{table::resource_ids, ids_state_key, "assigning"}}};
  for (const auto& row : resource_tables())
    records.scan(row.where, "", [&](std::string_view key, std::string_view bytes) {
      record_key of{row.where, key};
      if (records.get(table::resource_ids, id_key(of))) return true;
      auto id = make_uuid_v4();
      out.conditions.insert(out.conditions.end(),
                            {{row.where, of.second, std::string{bytes}}, absent(table::resource_ids, id_key(of))});
      out.writes.insert(out.writes.end(), {put_id(of, {id, 1}), put_place_of_id(of, id)});
      return out.writes.size() < writes_max;
    });
  if (out.writes.size() < writes_max) out.writes.push_back({table::resource_ids, ids_state_key, ids_complete});
  return out;
}

outcome<void> migrate_ids(store& db) {
  if (fails_at_point("member/format")) return {};
  for (auto part = next_id_migration(db.read()); part; part = next_id_migration(db.read()))
    if (auto done = db.commit({&*part, 1}); !done.front()) return tl::unexpected{done.front().error()};
  return {};
}

} // namespace troupe

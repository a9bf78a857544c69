#include "actors/store/references.hpp"

#include "actors/access/entities.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/members.hpp"
#include "actors/records/mention_index.hpp"
#include "actors/records/placement_groups.hpp"
#include "actors/resources/device_references.hpp"
#include "messages/certificate.capnp.h"
#include "messages/identity.capnp.h"
#include "messages/percent.hpp"
#include "persist/tables.hpp"

#include <algorithm>
#include <bitset>
#include <cctype>
#include <set>

namespace troupe {
namespace {

using place = record_key;

// ---- by their keys: what lies in something has its key before its own

struct inside_row {
  table what, in;
  size_t parts; // of the key that are the other's
};
constexpr inside_row built_in_inside[] = {
    {table::instances, table::projects, 1},  {table::images, table::projects, 1},
    {table::aliases, table::projects, 1},    {table::custom_volumes, table::projects, 1},
    {table::snapshots, table::instances, 2}, {table::image_volumes, table::pools, 1},
    {table::reports, table::members, 1},     {table::member_parts, table::members, 1},
};

const std::vector<inside_row>& inside() {
  static const auto all = [] {
    std::vector<inside_row> out{std::begin(built_in_inside), std::end(built_in_inside)};
    for (auto& kind : resource_kinds())
      if (kind.is_outermost_in_project())
        out.push_back({table_of(kind), table::projects, 1});
      else if (!kind.parent.empty())
        out.push_back({table_of(kind), table_of(*find_resource_kind(kind.parent)),
                       kind.lineage().size() - 1 + kind.in_project()});
    return out;
  }();
  return all;
}

std::string first_parts(std::string_view key, size_t parts) {
  size_t end = 0;
  for (; parts > 0 && end != key.npos; --parts) end = key.find('/', end + 1);
  return std::string{key.substr(0, end)};
}

// ---- by what they say

references of_instance(expander& expand, std::string_view, std::string_view bytes) {
  references out;
  message<schema::InstanceSpec>::from_bytes(bytes).read([&](schema::InstanceSpec::Reader spec) {
    auto project = view(spec.getProject());
    out.both(table::pools, text(spec.getPool()));
    auto home = home_of(expand.records(), project, feature::profiles);
    for (auto profile : spec.getProfiles()) out.both(table::profiles, in_project(home, view(profile)));
    auto effective = expand(spec);
    add_device_references(expand.records(), project, effective.devices, out);
    if (auto group = placement_group_key(project, effective.config); !group.empty())
      out.both(placement_groups_table(), group);
  });
  return out;
}

references of_image(expander& expand, std::string_view key, std::string_view bytes) {
  references out;
  auto home = home_of(expand.records(), first_parts(key, 1), feature::profiles);
  message<schema::ImageSpec>::from_bytes(bytes).read([&](schema::ImageSpec::Reader image) {
    for (auto profile : image.getProfiles()) out.both(table::profiles, in_project(home, view(profile)));
  });
  return out;
}

references of_alias(expander&, std::string_view key, std::string_view bytes) {
  references out;
  message<schema::ImageAliasEntry>::from_bytes(bytes).read(
      [&](auto alias) { out.both(table::images, in_project(first_parts(key, 1), view(alias.getTarget()))); });
  return out;
}

template <class Schema>
references of_what_is_in_a_pool(expander&, std::string_view, std::string_view bytes) {
  references out;
  message<Schema>::from_bytes(bytes).read([&](auto record) { out.both(table::pools, text(record.getPool())); });
  return out;
}

references of_identity(expander&, std::string_view, std::string_view bytes) {
  references out;
  message<schema::Identity>::from_bytes(bytes).read([&](auto record) {
    for (auto group : record.getGroups()) out.both(table::auth_groups, text(group));
  });
  return out;
}

references of_cluster_member(expander&, std::string_view, std::string_view bytes) {
  references out;
  member_record::from_bytes(bytes).read([&](auto record) {
    for (auto group : record.getGroups()) out.both(table::member_groups, text(group));
  });
  return out;
}

// A certificate forgets a deleted project; see permission_upkeep.hpp.
references of_certificate(expander&, std::string_view, std::string_view bytes) {
  references out;
  message<schema::Certificate>::from_bytes(bytes).read([&](auto record) {
    for (auto project : record.getProjects()) out.needs.insert({table::projects, text(project)});
  });
  return out;
}

using table_set = std::bitset<tables_max>;

table_set set_of(const std::vector<table>& tables) {
  table_set out;
  for (auto each : tables) out.set(static_cast<size_t>(each));
  return out;
}
bool has(const table_set& set, table one) { return set[static_cast<size_t>(one)]; }

struct naming_row {
  table what;
  table_set held; // tables of which it holds records
  reference_reader names;
};

const std::vector<naming_row>& names() {
  static const auto all = [] {
    std::vector<naming_row> out{
        {table::instances,
         set_of({table::pools, table::profiles, table::custom_volumes, table::networks, network_tables().acls,
                 placement_groups_table()}),
         of_instance},
        {table::images, set_of({table::profiles}), of_image},
        {table::aliases, set_of({table::images}), of_alias},
        {table::snapshots, set_of({table::pools}), of_what_is_in_a_pool<schema::SnapshotSpec>},
        {table::custom_volumes, set_of({table::pools}), of_what_is_in_a_pool<schema::VolumeSpec>},
        {table::identities, set_of({table::auth_groups}), of_identity},
        {table::members, set_of({table::member_groups}), of_cluster_member},
        {table::certificates, 0, of_certificate},
    };
    for (auto& kind : resource_kinds())
      if (auto& hooks = hooks_of(kind); hooks.names) out.push_back({table_of(kind), set_of(hooks.held), hooks.names});
    return out;
  }();
  return all;
}

// ---- what is said of them

constexpr std::pair<table, std::string_view> nouns[] = {
    {table::instances, "Instance"},
    {table::images, "Image"},
    {table::aliases, "Image alias"},
    {table::pools, "Storage pool"},
    {table::custom_volumes, "Storage volume"},
    {table::snapshots, "Snapshot"},
    {table::image_volumes, "Image volume"},
    {table::identities, "Identity"},
    {table::certificates, "Certificate"},
    {table::members, "Cluster member"},
    {table::member_groups, "Cluster group"},
    {table::reports, "Report"},
    {table::member_parts, "Pending member configuration"},
};

/// At the beginning of a sentence.
std::string words_for(table where, std::string_view key) {
  if (auto* kind = kind_in(where)) {
    auto names = resource_id::of_key(*kind, key).names;
    return std::string{kind->title} + " \"" + (names.empty() ? std::string{key} : names.back()) + '"';
  }
  auto noun = std::find_if(std::begin(nouns), std::end(nouns), [&](auto& row) { return row.first == where; })->second;
  auto thing = entity_at(where, key);
  return std::string{noun} + " \"" + (thing && !thing->name.empty() ? thing->name : std::string{key}) + '"';
}

std::string url_of_record(table where, std::string_view key) {
  if (auto* kind = kind_in(where)) return resource_id::of_key(*kind, key).full_url();
  auto user = entity_at(where, key);
  auto url = user ? percent_decoded(url_of(*user)).value_or("") : "";
  return url.ends_with("?project=default") ? url.substr(0, url.rfind('?')) : url;
}

// ---- the judgement

/// Most changes of an instance are about its config alone.
bool says_the_same(const write& now, std::string_view was) {
  auto part = [](std::string_view bytes) {
    return message<schema::InstanceSpec>::from_bytes(bytes).read([](schema::InstanceSpec::Reader s) {
      return std::tuple{text(s.getPool()), to_vector(s.getProfiles()), to_map(s.getDevices()),
                        placement_group_key("", to_map(s.getConfig()))};
    });
  };
  return now.where == table::instances && part(was) == part(*now.value);
}

class judge_of_references {
public:
  judge_of_references(const snapshot& records, const batch& what)
      : records_{records}, what_{what}, before_{records}, after_{records, what.writes}, takes_{ties_of(what).takes} {}

  outcome<void> operator()() {
    for (auto& one : what_.writes)
      if (auto good = one.value ? check_named(one) : outcome<void>{}; !good) return good;
    std::set<place> gone;
    for (auto& one : what_.writes)
      if (!one.value && records_.get(one.where, one.key) && !is_there(one.where, one.key))
        gone.insert({one.where, one.key});
    return gone.empty() ? outcome<void>{} : check_unnamed(gone);
  }

private:
  /// After the batch.
  bool is_there(table where, std::string_view key) const {
    for (auto one = what_.writes.rbegin(); one != what_.writes.rend(); ++one)
      if (one->where == where && one->key == key) return one->value.has_value();
    return records_.get(where, key).has_value();
  }
  bool is_written(table where, std::string_view key) const {
    return std::any_of(what_.writes.begin(), what_.writes.end(),
                       [&](auto& one) { return one.where == where && one.key == key; });
  }

  outcome<void> check_named(const write& one) {
    auto was = records_.get(one.where, one.key);
    for (auto& row : inside())
      if (row.what == one.where)
        if (place in{row.in, first_parts(one.key, row.parts)}; is_missing(in, was.has_value()))
          return fail(fault::not_found, words_for(in.first, in.second) + " does not exist");
    if (was && !takes_ && (*was == *one.value || says_the_same(one, *was))) return {};
    for (auto& row : names()) {
      if (row.what != one.where) continue;
      auto had = was ? row.names(before_, one.key, *was) : references{};
      auto now = row.names(after_, one.key, *one.value);
      if (was && one.where == table::instances && !check_there(now, had)) add_volumes_of_snapshots(one.key, had);
      if (auto good = check_there(now, had); !good) return good;
    }
    return one.where == table::profiles ? check_users(one) : outcome<void>{};
  }

  /// A restore may bring back the disk of a volume that has been deleted since.
  void add_volumes_of_snapshots(const std::string& instance, references& had) const {
    references named;
    records_.scan(table::snapshots, instance + '/', [&](std::string_view, std::string_view bytes) {
      auto devices =
          message<schema::SnapshotSpec>::from_bytes(bytes).read([](auto taken) { return to_map(taken.getDevices()); });
      add_device_references(records_, first_parts(instance, 1), devices, named);
      return true;
    });
    for (const auto& each : named.needs)
      if (each.first == table::custom_volumes) had.needs.insert(each);
  }

  /// After the batch. What was missing before may be missed on.
  bool is_missing(const place& one, bool was_named) const {
    return !is_there(one.first, one.second) && !(was_named && !records_.get(one.first, one.second));
  }

  outcome<void> check_there(const references& now, const references& had) const {
    for (auto& each : now.needs)
      if (is_missing(each, had.needs.contains(each)))
        return fail(fault::invalid, words_for(each.first, each.second) + " does not exist");
    return {};
  }

  /// Another profile is another instance, for each that has it.
  outcome<void> check_users(const write& profile) {
    outcome<void> good;
    auto slash = profile.key.find('/');
    auto home = profile.key.substr(0, slash), name = profile.key.substr(slash + 1);
    scan_profile_users(records_, home, name, "", [&](std::string_view key, std::string_view bytes) {
      good = check_there(of_instance(after_, key, bytes), of_instance(before_, key, bytes));
      return good.has_value();
    });
    return good;
  }

  /// The leader of a cluster judges for all members, and its own tables say nothing about theirs.
  bool is_judged_here(table where) const { return row_of(where).where == scope::cluster || !is_clustered(records_); }

  /// The records that the batch itself writes have been checked above.
  outcome<void> check_unnamed(const std::set<place>& gone) {
    for (auto& each : gone)
      for (auto& row : inside())
        if (row.in == each.first && is_judged_here(row.what)) TRY(check_empty(each, row.what));
    for (auto& row : names()) TRY(check_not_held(row, gone));
    return {};
  }

  outcome<void> check_empty(const place& gone, table contents) const {
    outcome<void> good;
    records_.scan(contents, gone.second + '/', [&](std::string_view key, std::string_view) {
      if (!is_written(contents, key)) good = refuse(gone, contents, key);
      return good.has_value();
    });
    return good;
  }

  outcome<void> check_not_held(const naming_row& row, const std::set<place>& gone) {
    outcome<void> good;
    record_visitor check = [&](std::string_view key, std::string_view bytes) {
      if (is_written(row.what, key)) return true;
      for (const auto& held : row.names(after_, key, bytes).holds)
        if (good && gone.contains(held)) good = refuse(held, row.what, key);
      return good.has_value();
    };
    bool may_hold = false;
    for (const auto& each : gone) {
      if (!has(row.held, each.first)) continue;
      may_hold = true;
      if (good) scan_possible_users(records_, row.what, each, check);
      if (!has_mentions_of(row.what, each.first)) return good; // all records were checked
    }
    // The index does not have what the batch adds to the profiles of instances.
    if (may_hold && row.what == table::instances)
      for (const auto& key : users_of_written_profiles(records_, what_.writes))
        if (good) check(key, records_.get(row.what, key).value());
    return good;
  }

  static tl::unexpected<error> refuse(const place& gone, table where, std::string_view key) {
    auto user = words_for(where, key);
    user.front() = static_cast<char>(std::tolower(user.front()));
    return fail(fault::in_use, words_for(gone.first, gone.second) + " is currently in use by " + user,
                url_of_record(where, key));
  }

  const snapshot& records_;
  const batch& what_;
  expander before_, after_;
  bool takes_; // what was there may not be there now
};

/// Reads a table without mentions only once, however many keys it is asked for.
class user_finder {
public:
  user_finder(const snapshot& records, table held) : expand_{records}, held_{held} {
    for (auto& row : names())
      if (has(row.held, held) && !has_mentions_of(row.what, held))
        records.scan(row.what, "", collect(row, scanned_[row.what]));
  }

  std::vector<std::string> operator()(const std::string& key) {
    std::vector<std::string> out;
    for (auto& row : names()) {
      if (!has(row.held, held_)) continue;
      urls_by_key found;
      bool is_scanned = scanned_.contains(row.what);
      if (!is_scanned) scan_possible_users(expand_.records(), row.what, {held_, key}, collect(row, found));
      std::ranges::copy((is_scanned ? scanned_[row.what] : found)[key], std::back_inserter(out));
    }
    return out;
  }

private:
  using urls_by_key = std::map<std::string, std::vector<std::string>>;

  record_visitor collect(const naming_row& row, urls_by_key& into) {
    return [this, &row, &into](std::string_view key, std::string_view bytes) {
      for (auto& [where, target] : row.names(expand_, key, bytes).holds)
        if (where == held_) into[target].push_back(url_of_record(row.what, key));
      return true;
    };
  }

  expander expand_;
  table held_;
  std::map<table, urls_by_key> scanned_;
};

} // namespace

reference_ties ties_of(const batch& what) {
  reference_ties out;
  for (auto& one : what.writes) {
    auto names_others = [&](auto& row) { return row.what == one.where; };
    auto is_held = [&](auto& row) { return has(row.held, one.where); };
    auto has_inside = [&](auto& row) { return row.in == one.where; };
    if (one.value)
      out.names |= std::ranges::any_of(names(), names_others) || std::ranges::any_of(inside(), names_others);
    else
      out.takes |= std::ranges::any_of(names(), is_held) || std::ranges::any_of(inside(), has_inside) ||
                   entity_at(one.where, one.key);
    out.takes |= one.where == table::profiles; // its users may need something else from now on
  }
  return out;
}

user_lookup users_by_references(const snapshot& records, table held) { return user_finder{records, held}; }

outcome<void> check_references(const snapshot& records, const batch& what) {
  return judge_of_references{records, what}();
}

} // namespace troupe

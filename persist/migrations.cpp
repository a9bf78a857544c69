#include "persist/migrations.hpp"

#include "messages/resource_kinds.hpp"
#include "persist/keys.hpp"
#include "persist/store_state.hpp"

namespace troupe {
namespace {

/// Records whose keys begin with `beginning`, and what their keys begin with where they go.
struct moved_records {
  table from;
  std::string_view beginning;
  table to;
  std::string_view becomes = {};
};

// What users have asked for, and so belongs to a cluster.
constexpr moved_records to_cluster[] = {
    {table::meta, "backup/", table::backups},
    {table::meta, "volume-backup/", table::volume_backups},
    {table::meta, "volume-backed-up/", table::counters, "volume-backed-up/"},
    {table::meta, "volume-snapshot/", table::volume_snapshots},
};

// What is true of this member alone.
constexpr moved_records to_local[] = {
    {table::former_image_volumes, "", table::image_volumes},
    {table::counters, "instances that went down with the host", table::meta, "instances that went down with the host"},
    {table::config, "core.bus_address", table::member_config, "core.bus_address"},
    {table::config, "core.https_address", table::member_config, "core.https_address"},
    {table::config, "core.metrics_address", table::member_config, "core.metrics_address"},
};

template <class Txn>
void each_of(const Txn& txn, const moved_records& what, const visitor& visit) {
  txn.scan(what.from, what.beginning, [&](std::string_view key, std::string_view value) {
    return key.starts_with(what.beginning) && visit(key, value);
  });
}

void copy(write_txn& txn, const read_txn& from, std::span<const moved_records> all) {
  for (const moved_records& what : all)
    each_of(from, what, [&](std::string_view key, std::string_view value) {
      txn.put(what.to, std::string{what.becomes}.append(key.substr(what.beginning.size())), value);
      return true;
    });
}

void erase(write_txn& txn, std::span<const moved_records> all) {
  for (const moved_records& what : all) {
    std::vector<std::string> keys;
    each_of(txn, what, [&](std::string_view key, std::string_view) {
      keys.emplace_back(key);
      return true;
    });
    for (const std::string& key : keys) txn.erase(what.from, key);
  }
}

void no_records(write_txn&, const read_txn&) {}

// To change a format: raise its number below and add the step from the number before, with a test. A new table: opening
// makes it, but an older daemon would not know it in the log, so it is a new format, too.
// What a format brings to a cluster has a row in actors/records/cluster_features.cpp. A step that rewrites records of
// cluster.mdb must do the same for backups of format 10 and later (actors/cluster/backup_file.cpp).
constexpr migration steps[] = {
    // cluster 4 and local 3 were the first to be released.
    {scope::cluster, 4, [](write_txn& txn, const read_txn& local) { copy(txn, local, to_cluster); }},
    {scope::local, 3,
     [](write_txn& txn, const read_txn& cluster) {
       copy(txn, cluster, to_local);
       erase(txn, to_cluster);
     }},
    {scope::cluster, 5,
     [](write_txn& txn, const read_txn&) {
       erase(txn, to_local);
       txn.erase(table::counters, "instance"); // the last instance's number: they are random now
     }},
    {scope::cluster, 6, no_records}, // the tables of clusters, from `proposers` to `cluster_facts`
    {scope::local, 4, no_records},   // the same, from `raft` to `own_images`
    {scope::cluster, 7, no_records}, // `leases`
    {scope::cluster, 8, no_records}, // ACLs, address sets, forwards, load balancers and zones
    {scope::local, 5, no_records},   // `network_status`
    {scope::cluster, 9, no_records}, // witnesses, and the records of moves
};

void run(const migration& step, environment& env, environment& other) {
  with_recovery([&] {
    read_txn unchanged{other};
    write_txn txn{env};
    step.run(txn, unchanged);
    txn.put(table::meta, format_key, encode_number(step.from + 1));
    txn.commit();
  });
}

} // namespace

const format_history& built_in_formats() {
  static std::vector<migration> all{std::begin(steps), std::end(steps)};
  static const auto history = [] {
    formats newest{.cluster = 10, .local = 6};
    uint32_t last = 22; // see application_format in actors/records/cluster_features.hpp
    for (auto& kind : resource_kinds()) last = std::max(last, kind.since_format);
    // A format that only adds tables needs no step of its own.
    while (newest.cluster < last) all.push_back({scope::cluster, newest.cluster++, no_records});
    return format_history{newest, all};
  }();
  return history;
}

formats formats_of(std::optional<uint32_t> cluster, std::optional<uint32_t> local, const format_history& history) {
  formats out{cluster.value_or(history.newest.cluster), local.value_or(history.newest.local)};
  if (!cluster || local) return out;
  for (auto step = history.steps.rbegin(); step != history.steps.rend(); ++step) {
    if (step->where == scope::local) out.local = step->from;
    if (step->where == scope::cluster && step->from < *cluster) break;
  }
  return out;
}

outcome<std::span<const migration>> due_steps(const std::string& folder, formats found, const format_history& history) {
  for (auto [name, format, known] : {std::tuple{"cluster.mdb", found.cluster, history.newest.cluster},
                                     std::tuple{"local.mdb", found.local, history.newest.local}})
    if (format > known)
      return fail(fault::newer_format, "The database " + folder + "/" + name + " has format " + std::to_string(format) +
                                           ", which a newer Troupe wrote; this one knows formats up to " +
                                           std::to_string(known));
  auto due = history.steps;
  while (!due.empty() && due.front().from < found.of(due.front().where)) due = due.subspan(1);
  formats reached = found;
  bool fits = true;
  for (const migration& step : due) fits = fits && reached.of(step.where)++ == step.from;
  if (fits && reached == history.newest) return due;
  return fail(fault::corrupt, "The database " + folder + " cannot be migrated: cluster.mdb has format " +
                                  std::to_string(found.cluster) + " and local.mdb has format " +
                                  std::to_string(found.local) + ", which no release combines");
}

outcome<void> migrate(environment& cluster, environment& local, std::span<const migration> due) {
  return guarded([&] {
    for (const migration& step : due)
      step.where == scope::cluster ? run(step, cluster, local) : run(step, local, cluster);
  });
}

} // namespace troupe

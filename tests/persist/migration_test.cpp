#include "disk_faults.hpp"
#include "persist/migrations.hpp"
#include "store_fixture.hpp"
#include "tests/support/child.hpp"

#include <cerrno>

using namespace troupe;
using namespace troupe::test;

namespace {

using records = std::map<std::string, std::string>;

// ---- how any format is migrated

void rename_keys(write_txn& txn, const read_txn&) {
  records old;
  txn.scan(table::config, {}, [&](std::string_view key, std::string_view value) {
    old.emplace(key, value);
    return true;
  });
  for (const auto& [key, value] : old) {
    txn.erase(table::config, key);
    txn.put(table::config, "v2/" + key, value);
  }
}
void swell(write_txn& txn, const read_txn& cluster) {
  std::string renamed{cluster.get(table::config, "v2/k").value_or("")};
  for (int i = 0; i < 300; ++i) txn.put(table::journal, record_name(i), renamed + std::string(10'000, 'j'));
}
void add_record(write_txn& txn, const read_txn& local) {
  txn.put(table::config, "seen-by-3", local.get(table::journal, record_name(299)) ? "yes" : "no");
}

// The formats of a daemon of the day after tomorrow.
const formats now = built_in_formats().newest;
const migration steps[] = {{scope::cluster, now.cluster, rename_keys},
                           {scope::local, now.local, swell},
                           {scope::cluster, now.cluster + 1, add_record}};
const format_history later{{now.cluster + 2, now.local + 1}, steps};

// ---- databases of the first release

const format_history released{{.cluster = 4, .local = 3}};

const batch of_release{{},
                       {{table::instances, "default/c1", "spec"},
                        {table::former_image_volumes, "default/image/f1", "unpacked"},
                        {table::counters, "instance", "7"},
                        {table::counters, "entries/default", "mark"},
                        {table::counters, "instances that went down with the host", "default/c1"},
                        {table::config, "core.https_address", ":8443"},
                        {table::config, "core.https_allowed_origin", "*"},
                        {table::meta, "backup/default/c1/b", "backup"},
                        {table::meta, "volume-backup/default/pool/v/b", "volume's backup"},
                        {table::meta, "volume-backed-up/default/pool/v", "mark"},
                        {table::meta, "volume-snapshot/default/pool/v/s", "volume's snapshot"},
                        {table::meta, "image-used/default/f1", "5"}},
                       {make_event("instance-created", "c1")}};

records facts_of(const store& s) {
  auto all = contents(s, table::meta);
  std::erase_if(all, [](auto& one) { return one.first.starts_with("store/"); });
  return all;
}

void require_moved(const store& s) {
  REQUIRE(contents(s, table::instances) == records{{"default/c1", "spec"}});
  REQUIRE(contents(s, table::former_image_volumes).empty());
  REQUIRE(contents(s, table::image_volumes) == records{{"default/image/f1", "unpacked"}});
  REQUIRE(contents(s, table::config) == records{{"core.https_allowed_origin", "*"}});
  REQUIRE(contents(s, table::member_config) == records{{"core.https_address", ":8443"}});
  REQUIRE(contents(s, table::backups) == records{{"default/c1/b", "backup"}});
  REQUIRE(contents(s, table::volume_backups) == records{{"default/pool/v/b", "volume's backup"}});
  REQUIRE(contents(s, table::volume_snapshots) == records{{"default/pool/v/s", "volume's snapshot"}});
  REQUIRE(contents(s, table::counters) ==
          records{{"entries/default", "mark"}, {"volume-backed-up/default/pool/v", "mark"}});
  REQUIRE(facts_of(s) ==
          records{{"image-used/default/f1", "5"}, {"instances that went down with the host", "default/c1"}});
  REQUIRE(s.last_seq() == 1);
}

/// `in_log`: its daemon was killed before LMDB had anything of it.
void make_released(const scratch_folder& folder, bool in_log = false) {
  child old_daemon{[&] {
    auto options = by_hand;
    options.formats = &released;
    auto s = store::open(folder.path, "m1", options);
    bool good = s && commit_one(**s, of_release) && (in_log || (*s)->checkpoint());
    ::_exit(good ? 0 : 1);
  }};
  REQUIRE(old_daemon.wait() == 0);
}

/// The daemon of that release finds everything as it was, or refuses to start. True: it refuses.
bool old_daemon_refuses(const scratch_folder& folder) {
  auto old = store::open(folder.path, "m1", {.formats = &released, .checkpoint_after = std::chrono::hours{1}});
  if (old) {
    auto view = (*old)->read();
    for (const auto& w : of_release.writes) REQUIRE(view.get(w.where, w.key) == w.value);
    return false;
  }
  REQUIRE(old.error().code == fault::newer_format);
  return true;
}

} // namespace

TEST_CASE("an older format is migrated step by step, once") {
  scratch_folder folder{medium::memory};
  REQUIRE(commit_one(*open_store(folder.path), {{}, {{table::config, "k", "v"}}, {make_event("a", "c1")}}));
  store_options options{.map_bytes = 1 << 20,
                        .formats = &later,
                        .checkpoint_after = std::chrono::hours{1}}; // the migration needs more than that
  for (int round = 0; round < 2; ++round) {
    auto s = open_store(folder.path, options);
    REQUIRE(contents(*s, table::config) == records{{"seen-by-3", "yes"}, {"v2/k", "v"}});
    REQUIRE(contents(*s, table::journal).size() == 300);
    REQUIRE(contents(*s, table::journal)["i0"].starts_with("vj"));
    REQUIRE(s->last_seq() == 1);
  }
  REQUIRE(refusal(folder) == fault::newer_format);
}

TEST_CASE("a newer format is refused and nothing is touched") {
  scratch_folder folder{medium::memory};
  format_history newer = later;
  if (GENERATE(false, true)) newer = {{now.cluster, now.local + 1}};
  REQUIRE(commit_one(*open_store(folder.path, {.formats = &newer}), numbered_batch(1)));
  auto before = folder_image(folder);
  REQUIRE(refusal(folder) == fault::newer_format);
  REQUIRE(folder_image(folder) == before);
}

TEST_CASE("formats without a way to migrate them are refused and nothing is touched") {
  scratch_folder folder{medium::memory};
  open_store(folder.path);
  format_history history = later;
  SECTION("a step is missing") { history.steps = history.steps.subspan(1); }
  SECTION("the files were copied at different times") {
    auto old = folder.file("cluster.mdb"), kept = folder.path + "/kept";
    std::filesystem::copy_file(old, kept);
    open_store(folder.path, {.formats = &later});
    std::filesystem::rename(kept, old);
  }
  auto before = folder_image(folder);
  REQUIRE(refusal(folder, {.formats = &history}) == fault::corrupt);
  REQUIRE(folder_image(folder) == before);
}

TEST_CASE("records of the first release are where they belong") {
  scratch_folder folder{medium::memory};
  make_released(folder, GENERATE(false, true));
  for (int round = 0; round < 2; ++round) require_moved(*open_store(folder.path));
  store_options old{.formats = &released};
  auto before = folder_image(folder);
  REQUIRE(refusal(folder, old) == fault::newer_format);
  REQUIRE(folder_image(folder) == before);
}

TEST_CASE("a first release's database without local.mdb keeps what cluster.mdb had of this member") {
  scratch_folder folder{medium::memory};
  make_released(folder);
  std::filesystem::remove(folder.file("local.mdb"));
  auto s = open_store(folder.path);
  REQUIRE(contents(*s, table::member_config) == records{{"core.https_address", ":8443"}});
  REQUIRE(contents(*s, table::image_volumes).size() == 1);
  REQUIRE(contents(*s, table::backups).empty());
}

TEST_CASE("a migration that is killed or loses power at any write goes on with the next start") {
  size_t refused = 0;
  for (unsigned seed : {0u, 1u, 2u}) { // 0: only killed
    bool reached = true;
    for (int at = 1; reached; ++at) {
      INFO("call " << at << ", seed " << seed);
      scratch_folder folder{medium::memory};
      make_released(folder, at % 2 == 0);
      auto open_and_die = [&](int call) {
        child opener{[&] {
          seed == 0 ? disk_faults::kill_at(call) : disk_faults::cut_power_at(call, seed - 1);
          ::_exit(store::open(folder.path, "m1", by_hand) ? 0 : 1);
        }};
        int status = opener.wait();
        REQUIRE((killed(status) || status == 0));
        return killed(status);
      };
      reached = open_and_die(at);
      refused += old_daemon_refuses(folder) && reached;
      if (at % 3 == 0) open_and_die(1 + at % 7); // and once more
      require_moved(*open_store(folder.path));
    }
  }
  REQUIRE(refused > 0);
}

TEST_CASE("a migration on a full disk tears nothing apart, and goes on when there is room") {
  bool stays = GENERATE(false, true);
  int failed = 0;
  for (int at = 1, reached = 1; reached; ++at) {
    INFO("call " << at << (stays ? ", from then on" : ""));
    scratch_folder folder{medium::memory};
    make_released(folder);
    disk_faults::fail_at(at, ENOSPC, stays);
    failed += !store::open(folder.path, "m1", by_hand);
    reached = disk_faults::clear();
    old_daemon_refuses(folder);
    require_moved(*open_store(folder.path));
  }
  REQUIRE(failed >= 6);
}

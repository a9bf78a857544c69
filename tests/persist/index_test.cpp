#include "persist/index_upkeep.hpp"
#include "tests/persist/store_fixture.hpp"

#include <random>

using namespace troupe;
using namespace troupe::test;

namespace {

int records_indexed = 0;

// Counts the records by their value, and adds up their sizes.
std::vector<index_entry> count_by_value(table, std::string_view, std::string_view value) {
  ++records_indexed;
  return {{"value " + std::string{value}}, {"bytes", value.size()}};
}
std::vector<index_entry> count_only(table, std::string_view, std::string_view) { return {{"records"}}; }

const index_definition by_value{"1", {table::instances, table::statuses}, count_by_value};
const store_options indexed{.checkpoint_after = std::chrono::hours{1}, .index = &by_value};

void store_value(store& db, const std::string& key, const std::string& value, table where = table::instances) {
  REQUIRE(commit_one(db, {{}, {{where, key, value}}}));
}

void copy_database_file(const scratch_folder& from, const scratch_folder& to, const std::string& name) {
  std::filesystem::create_directory(to.path + "/database");
  std::filesystem::copy_file(from.file(name), to.file(name), std::filesystem::copy_options::overwrite_existing);
}

} // namespace

TEST_CASE("the index follows each write of a commit, and none of a refused batch") {
  scratch_folder folder;
  auto db = open_store(folder.path, indexed);
  auto before = db->read();
  std::vector<batch> group{
      {{}, {{table::instances, "a", "x"}, {table::statuses, "a", "x"}, {table::profiles, "a", "x"}}},
      {{{table::instances, "a", std::nullopt}}, {{table::instances, "b", "x"}}},
      {{}, {{table::instances, "c", "old"}, {table::instances, "c", "new"}, {table::instances, "absent", {}}}}};
  REQUIRE(!db->commit(group)[1]);
  REQUIRE(index_sum(db->read(), "value x") == 2);
  REQUIRE(index_sum(db->read(), "bytes") == 5);
  REQUIRE(!db->read().get(table::index, "value old"));
  REQUIRE(index_sum(before, "bytes") == 0);
}

TEST_CASE("a read view with added writes has their index, and others do not") {
  scratch_folder folder;
  auto db = open_store(folder.path, indexed);
  store_value(*db, "a", "x");
  auto view = db->read();
  view.add(std::vector<troupe::write>{{table::instances, "a", {}}, {table::instances, "b", "yy"}});
  REQUIRE(index_sum(view, "value yy") == 1);
  REQUIRE(index_corrections(by_value, view).empty());
  REQUIRE(index_sum(db->read(), "value x") == 1);
}

TEST_CASE("a batch cannot write the index, and a database without one refuses lookups") {
  scratch_folder folder;
  auto db = open_store(folder.path);
  REQUIRE(commit_one(*db, {{}, {{table::index, "bytes", "1"}}}).error().code == fault::invalid);
  REQUIRE_THROWS_AS(index_sum(db->read(), "bytes"), std::logic_error);
  REQUIRE_THROWS_AS(scan_index(db->read(), "value", [](auto, auto) { return true; }), std::logic_error);
}

TEST_CASE("the index is derived at the start only if it may be out of date") {
  scratch_folder folder;
  store_value(*open_store(folder.path), "a", "x");
  REQUIRE(index_sum(open_store(folder.path, indexed)->read(), "value x") == 1);

  SECTION("a clean restart reads no record") {
    records_indexed = 0;
    REQUIRE(index_sum(open_store(folder.path, indexed)->read(), "value x") == 1);
    REQUIRE(records_indexed == 0);
  }
  SECTION("a program without the index has written") {
    store_value(*open_store(folder.path), "b", "x", table::statuses);
    REQUIRE(index_sum(open_store(folder.path, indexed)->read(), "value x") == 2);
  }
  SECTION("the definition has changed") {
    const index_definition next{"2", {table::instances}, count_only};
    auto db = open_store(folder.path, {.index = &next});
    REQUIRE(index_sum(db->read(), "records") == 1);
    REQUIRE(index_sum(db->read(), "value x") == 0);
  }
  SECTION("local.mdb is lost") {
    std::filesystem::remove(folder.file("local.mdb"));
    REQUIRE(index_sum(open_store(folder.path, indexed)->read(), "value x") == 1);
  }
  SECTION("cluster.mdb is replaced by an older copy") {
    scratch_folder copy;
    copy_database_file(folder, copy, "cluster.mdb");
    store_value(*open_store(folder.path, indexed), "b", "x");
    copy_database_file(copy, folder, "cluster.mdb");
    REQUIRE(index_sum(open_store(folder.path, indexed)->read(), "value x") == 1);
  }
}

TEST_CASE("the index agrees with the records after random commits, checkpoints and crashes") {
  const auto* given = std::getenv("TROUPE_SEED");
  auto seed = given ? std::stoul(given) : std::random_device{}();
  INFO("TROUPE_SEED=" << seed);
  std::mt19937 dice(seed);
  auto folder = std::make_unique<scratch_folder>(medium::memory);
  auto db = open_store(folder->path, indexed);
  for (int step = 0; step < 400; ++step) {
    batch change;
    for (auto left = 1 + dice() % 3; left > 0; --left)
      change.writes.push_back({dice() % 2 == 0 ? table::instances : table::statuses, std::to_string(dice() % 8),
                               dice() % 3 == 0 ? std::nullopt : std::optional{std::string(dice() % 4, 'x')}});
    REQUIRE((dice() % 4 == 0 ? db->commit_later({&change, 1}) : db->commit({&change, 1})).front());
    if (dice() % 10 == 0) REQUIRE(db->checkpoint());
    if (dice() % 15 == 0) { // the files of an open store are what a crash leaves
      auto crashed = std::make_unique<scratch_folder>(medium::memory);
      for (const auto* name : {"cluster.mdb", "local.mdb", "log.0", "log.1"})
        copy_database_file(*folder, *crashed, name);
      db = open_store(crashed->path, indexed);
      folder = std::move(crashed);
    }
    REQUIRE(index_corrections(by_value, db->read()).empty());
  }
}

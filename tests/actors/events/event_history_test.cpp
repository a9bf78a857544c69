#include "actors/events/event_history.hpp"
#include "tests/persist/store_fixture.hpp"

#include <array>
#include <random>

using namespace troupe;
using namespace troupe::test;

namespace {

using numbers = std::vector<uint64_t>;

constexpr uint64_t log_size = 20'000; // more than two portions

std::string name_at(uint64_t seq) { return seq % 6000 == 7 ? "rare" : seq % 3 ? "common" : "third"; }
int64_t time_at(uint64_t seq) { return 10 * static_cast<int64_t>(1 + seq / 4); } // some are of the same moment

struct long_log {
  scratch_folder folder{medium::memory};
  std::unique_ptr<store> db = open_store(folder.path, by_hand);

  void add(uint64_t count, int64_t (*time)(uint64_t) = time_at) {
    batch more;
    for (auto seq = db->last_seq() + 1; more.events.size() < count; ++seq)
      more.events.push_back(make_event("instance-started", name_at(seq), time(seq)));
    REQUIRE(commit_one(*db, more));
  }
  void fill() {
    while (db->last_seq() < log_size) add(500);
  }
  numbers find(history_query query) const {
    history_search search{std::move(query)};
    while (search.go_on(db->read())) {
    }
    return numbers_of(search);
  }
  static numbers numbers_of(const history_search& search) {
    numbers out;
    for (auto& event : search.found()) out.push_back(event.read([](auto e) { return e.getSeq(); }));
    return out;
  }
};

event_matcher named(const std::string& name) {
  return *event_matcher::parse(name.empty() ? event_filter{} : event_filter{{"default.instance." + name + ".*"}});
}

numbers by_looking_at_all(const store& db, const std::string& name, const history_query& query) {
  numbers out;
  for (auto seq = db.first_seq(); seq <= db.last_seq(); ++seq)
    if ((name.empty() || name_at(seq) == name) && seq > query.after.value_or(0) &&
        (query.before == 0 || seq < query.before) && time_at(seq) <= query.until.value_or(INT64_MAX))
      out.push_back(seq);
  auto surplus = static_cast<ptrdiff_t>(out.size() - std::min(out.size(), query.count_max));
  return query.after ? numbers{out.begin(), out.end() - surplus} : numbers{out.begin() + surplus, out.end()};
}

} // namespace

TEST_CASE("history finds what looking at every event finds") {
  long_log log;
  CHECK(log.find({.wanted = named(""), .until = 1000, .count_max = 5}).empty());
  log.fill();
  REQUIRE(log.db->trim_events(0, log_size - 1000));
  log.add(300); // these are not in LMDB yet
  auto seed = std::random_device{}();
  CAPTURE(seed);
  std::mt19937 dice{seed};
  auto place = [&] { return std::array<uint64_t, 4>{dice() % (log_size + 500), 0, 1001, log_size + 300}[dice() % 4]; };
  for (int round = 0; round < 200; ++round) {
    std::string name = std::array{"", "rare", "third", "nobody"}[dice() % 4];
    history_query query{.wanted = named(name), .count_max = std::array<size_t, 4>{1, 3, 100, 10'000}[dice() % 4]};
    if (!name.empty() && dice() % 2) {
      query.wanted = named("");
      query.entity = history_prefix("instance", "default", name);
    }
    if (dice() % 2) query.after = dice() % 20 ? place() : UINT64_MAX;
    if (dice() % 2) query.before = place();
    if (dice() % 2) query.until = time_at(place()) - static_cast<int64_t>(dice() % 2);
    CAPTURE(round, name);
    REQUIRE((log.find(query) == by_looking_at_all(*log.db, name, query)));
  }
}

TEST_CASE("a search for what is rare goes in portions, between which the log moves on") {
  long_log log;
  log.fill();
  history_search search{{.wanted = named("rare"), .count_max = 100}};
  REQUIRE(search.go_on(log.db->read()));
  log.add(5000);
  REQUIRE(log.db->trim_events(0, log_size));
  while (search.go_on(log.db->read())) {
  }
  CHECK(long_log::numbers_of(search) == numbers{6007, 12'007, 18'007});
}

TEST_CASE("a time is found without looking at what came after it") {
  long_log log;
  log.fill();
  history_search search{{.wanted = named(""), .until = time_at(8), .count_max = 2}};
  CHECK_FALSE(search.go_on(log.db->read()));
  CHECK(long_log::numbers_of(search) == numbers{10, 11});
}

TEST_CASE("where times are out of order, nothing later than until is found") {
  long_log log;
  log.add(100, [](uint64_t seq) -> int64_t { return seq == 3 ? 500 : static_cast<int64_t>(seq); });
  CHECK(log.find({.wanted = named(""), .after = 0, .until = 60, .count_max = 3}) == numbers{1, 2, 4});
}

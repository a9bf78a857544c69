#include "actors/cluster/healing.hpp"

#include "actors/records/leases.hpp"
#include "actors/store/database.hpp"
#include "backends/instance/fence/fence.hpp"
#include "tests/support/catch.hpp"
#include "tests/support/scratch.hpp"

#include <random>

using namespace troupe;
using namespace std::chrono_literals;

namespace {

struct leader_records {
  leader_records() { commit({{}, {{table::config, "cluster.healing_threshold", "10"}}}); }

  bool commit(const batch& what) { return db->commit_later({&what, 1}).front().has_value(); }
  void renew(uint32_t seconds) {
    commit({{}, {put(table::leases, location_of_member(2), lease_record::make([&](auto l) {
                       l.setRenewal(++renewals);
                       l.setSeconds(seconds);
                     }))}});
  }
  batch revocations(lease_watch::time now) {
    batch out;
    watch.revoke_expired(out, db->read(), now);
    return out;
  }
  bool is_revoked() const { return troupe::is_revoked(find_lease(db->read(), 2)); }

  test::scratch home;
  std::unique_ptr<store> db = std::move(*open_database(home.path, "host"));
  lease_watch watch;
  uint64_t renewals = 0;
};

} // namespace

TEST_CASE("a lease is never revoked early, whoever leads and however late the revocation is committed") {
  auto* given = std::getenv("TROUPE_SEED");
  unsigned seed = given ? static_cast<unsigned>(std::stoul(given)) : std::random_device{}() % 1000000;
  INFO("TROUPE_SEED=" << seed);
  std::mt19937 dice{seed};
  leader_records it;
  lease_watch::time now, holds_until;
  batch on_its_way;
  int revoked = 0;
  for (int step = 0; step < 3000; ++step) {
    now += std::chrono::milliseconds{dice() % 3000};
    if (auto what = dice() % 12; what == 0) {
      auto seconds = static_cast<uint32_t>(10 + dice() % 10);
      it.renew(seconds);
      holds_until = now + std::chrono::seconds{seconds};
    } else if (what == 1) {
      it.watch = {}; // another leader
    } else if (what < 8) {
      on_its_way = it.revocations(now);
    } else if (!on_its_way.writes.empty()) {
      revoked += it.commit(std::exchange(on_its_way, {}));
    }
    REQUIRE((!it.is_revoked() || now >= holds_until));
  }
  CHECK(revoked > 0);
}

TEST_CASE("the instances of a lost member are looked after at once, and then ever more rarely") {
  leader_records it;
  lease_watch::time now;
  it.renew(10);
  CHECK(it.revocations(now).writes.empty());
  CHECK(it.watch.due_for_healing(it.db->read(), now).empty());
  REQUIRE(it.commit(it.revocations(now += 10s)));
  std::vector<int> due;
  for (int second = 0; second < 40; ++second)
    if (it.watch.due_for_healing(it.db->read(), now + second * 1s) == std::vector<member_id>{2}) due.push_back(second);
  CHECK(due == std::vector{0, 2, 6, 14, 30});
}

TEST_CASE("a fence of an earlier boot is closed") {
  test::scratch home;
  fence around{home / "fence"};
  CHECK(around.admit("c1"));
  REQUIRE(around.set_deadline(fence::now() + 1h));
  CHECK(around.admit("c2"));
  std::filesystem::remove(home / "fence/until");
  std::filesystem::create_symlink("00000000-0000-0000-0000-000000000000 999999999999", home / "fence/until");
  CHECK(around.admit("c3").error().code == fault::unavailable);
  CHECK(around.has_ended("c2"));
  CHECK_FALSE(around.has_ended("c3"));
  REQUIRE(around.lift());
  CHECK_FALSE(around.has_ended("c2"));
  CHECK(around.admit("c3"));
}

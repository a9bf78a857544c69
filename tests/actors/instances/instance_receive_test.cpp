#include "actors/instances/plans/instance_receive.hpp"
#include "actors/records/instance_records.hpp"
#include "messages/time.hpp"
#include "tests/actors/fakes.hpp"

using namespace troupe;

namespace {

/// A server that receives the snapshots of one instance, and stores their records.
class snapshot_receiver {
public:
  snapshot_receiver() {
    auto pool = message<schema::PoolSpec>::make([](auto p) { p.setDriver("dir"); });
    batch first;
    first.writes.push_back(put(table::pools, "pool", pool));
    commit(std::move(first));
  }

  /// Returns how many of them had to be transferred.
  size_t receive(const std::vector<std::pair<std::string, int64_t>>& names_and_dates) {
    std::vector<offered_snapshot> offers;
    offers.reserve(names_and_dates.size());
    device_map devices{{"root", {{"type", "disk"}, {"path", "/"}, {"pool", "pool"}}}};
    for (auto& [name, date] : names_and_dates) offers.push_back({.name = name, .devices = devices, .created_at = date});
    auto step = receive_step({"default", "web"}, "pool", "containers/web", "", true);
    auto taken = judge_offer(db_->read(), step, offers);
    REQUIRE(taken);
    auto changes = received_snapshots(db_->read(), header{}, step, *taken, offers);
    commit(std::move(changes));
    return taken->size();
  }

  std::string listed() const {
    std::string names;
    for (auto snapshots = snapshots_of(db_->read(), "default", "web"); auto& each : snapshots)
      names += each.read([](auto s) { return text(s.getName()); }) + " ";
    return names;
  }

private:
  void commit(batch changes) { REQUIRE(db_->commit(std::span{&changes, 1}).front()); }

  folder disk_;
  std::unique_ptr<store> db_ = open_db(disk_.path);
};

} // namespace

TEST_CASE("snapshots that are offered with the same second keep their order, also in a refresh") {
  constexpr int64_t early = 5 * second_ns, late = 6 * second_ns;
  snapshot_receiver server;
  CHECK(server.receive({{"one", early}, {"two", late}, {"three", late}}) == 3);
  CHECK(server.listed() == "one two three ");
  CHECK(server.receive({{"one", early}, {"two", late}, {"three", late}, {"four", late}}) == 1);
  CHECK(server.listed() == "one two three four ");
}

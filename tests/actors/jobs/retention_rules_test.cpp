#include "actors/jobs/retention_rules.hpp"
#include "tests/support/catch.hpp"

using namespace troupe;

namespace {

constexpr int64_t day_of_backups = 86'400'000'000'000, first_backup = 20'000 * day_of_backups;

stored_backup backup_on(int day, const std::string& id, const std::string& server = "own") {
  return {id + std::to_string(day),
          first_backup + day * day_of_backups,
          {.host = "host", .job = "job", .type = "container", .name = "db", .id = id, .server = server}};
}

config_map rules_on_day_30(const std::vector<stored_backup>& all, const config_map& job) {
  return rules_that_keep(all, {"host", "job", "own", first_backup}, job, first_backup + 30 * day_of_backups);
}

} // namespace

TEST_CASE("retention: keep.within counts from the latest backup of each instance") {
  CHECK(rules_on_day_30({backup_on(1, "a"), backup_on(2, "b"), backup_on(7, "a"), backup_on(9, "a")},
                        {{"keep.within", "3d"}}) ==
        config_map{{"a1", ""}, {"b2", "within"}, {"a7", "within"}, {"a9", "within"}});
}

TEST_CASE("retention: backups of a wrong clock or of another server displace nothing") {
  CHECK(rules_on_day_30({backup_on(-1, "a", ""), backup_on(1, "a"), backup_on(2, "a", "other"), backup_on(900, "a")},
                        {{"keep.last", "1"}}) == config_map{{"a1", "last"}, {"a900", "future"}});
}

TEST_CASE("retention: a volume stays as long as the instance of its set") {
  std::vector all{backup_on(1, "a"), backup_on(1, "v"), backup_on(2, "v"), backup_on(3, "v")};
  for (auto& one : std::span{all}.subspan(1)) one.of.type = "custom";
  all[0].of.set = all[1].of.set = "first";
  CHECK(rules_on_day_30(all, {{"keep.last", "1"}}) ==
        config_map{{"a1", "last"}, {"v1", "with its instance"}, {"v2", ""}, {"v3", "last"}});
}

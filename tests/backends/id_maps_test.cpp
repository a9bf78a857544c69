#include "backends/instance/id_maps.hpp"
#include "tests/support/catch.hpp"

using namespace troupe;

namespace {

constexpr id_range plain{1'000'000, 65536}, all{1'000'000, 1'000'000'000};

std::string uids(std::string_view exceptions) {
  auto maps = maps_of(plain, exceptions);
  return maps ? maps->uids : maps.error().message;
}

} // namespace

TEST_CASE("Without exceptions a range is one line, and a privileged instance has no map") {
  CHECK(uids("") == "0 1000000 65536\n");
  CHECK(maps_of({}, "both 1000 1000")->uids.empty());
}

TEST_CASE("Exceptions are cut out of the range") {
  CHECK(uids("both 1000 1000") == "0 1000000 1000\n1000 1000 1\n1001 1001001 64535\n");
  CHECK(uids("uid 50-60 500-510\n\n") == "0 1000000 500\n500 50 11\n511 1000511 65025\n");
  CHECK(uids("gid 5 5") == "0 1000000 65536\n");
  CHECK(maps_of(plain, "gid 5 5")->gids == "0 1000000 5\n5 5 1\n6 1000006 65530\n");
  CHECK(uids("both 7 65535") == "0 1000000 65535\n65535 7 1\n");
  CHECK(uids("both 1000 0") == "0 1000 1\n1 1000001 65535\n");
  CHECK(uids("both 7 70000") == "0 1000000 65536\n70000 7 1\n"); // behind the range
}

TEST_CASE("What cannot be mapped is refused") {
  for (auto bad : {"both", "both 1", "all 1 1", "both 1 1 1", "both x 1", "both 5-4 5-4", "uid 1-5 1-4", "both -1 1",
                   "uid 4294967295 5", "both 5 5\nuid 6 5", "both 5 5\nuid 5 6", "both 1000005 5000"})
    CHECK_FALSE(maps_of(plain, bad));
}

TEST_CASE("An id inside has one outside") {
  auto map = uids("both 1000 1000");
  CHECK(host_id(map, 0) == 1000000);
  CHECK(host_id(map, 1000) == 1000);
  CHECK(host_id(map, 1001) == 1001001);
  CHECK(host_id("", 33) == 33);
}

TEST_CASE("Instances that are not isolated have high ids as well") {
  auto shared = id_exceptions(all, plain, {});
  auto map = uids(shared);
  CHECK(map == "0 1000000 65536\n65536 126057344 874942656\n");
  CHECK(host_id(map, 1000) == 1'001'000); // as ever: folders of the host belong to it
  CHECK(host_id(map, 874'942'656 + 65535) == all.host + all.size - 1);
  CHECK(count_ids(plain, shared) == 874'942'656 + 65536);
  CHECK(count_ids(plain, "both 7 70000") == 70001);
  CHECK(count_ids({}, shared) == 0);
  // Of a small range all but the first ids are for isolated instances.
  CHECK(id_exceptions({1'000'000, 65536}, plain, {{"raw.idmap", "both 5 5"}}) == "both 5 5");
  CHECK(id_exceptions({1'000'000, 4'000'000}, plain, {}).empty());
  // These have what their records say.
  CHECK(id_exceptions(all, {1'065'536, 65536}, {{"security.idmap.isolated", "true"}}).empty());
  CHECK(id_exceptions(all, {1'000'000, 200'000}, {{"security.idmap.isolated", "true"}}).empty());
  CHECK(id_exceptions(all, {100'000, 65536}, {}).empty()); // from before /etc/subuid was changed
  CHECK(id_exceptions(all, {}, {}).empty());
}

TEST_CASE("High ids give way to what raw.idmap says") {
  auto with = [](const char* own) { return uids(id_exceptions(all, plain, {{"raw.idmap", own}})); };
  CHECK(with("both 1000 100000") ==
        "0 1000000 65536\n65536 126057344 34464\n100000 1000 1\n100001 126091809 874908191\n");
  // A user of the host whose id lies within the range keeps it.
  CHECK(with("both 126057345 1000") ==
        "0 1000000 1000\n1000 126057345 1\n1001 1001001 64535\n65536 126057344 1\n65538 126057346 874942654\n");
  CHECK(check_id_exceptions("both 5 5"));
  CHECK_FALSE(check_id_exceptions("rest 5 5"));
}

#include "actors/cloud/cloud_job.hpp"
#include "actors/cloud/cloud_records.hpp"
#include "actors/cluster/membership.hpp"
#include "actors/records/location.hpp"
#include "actors/store/database.hpp"
#include "tests/support/catch.hpp"
#include "tests/support/scratch.hpp"

using namespace troupe;

TEST_CASE("a cloud's job does not wait for a member that is shut out but not yet marked offline") {
  test::scratch home;
  auto db = std::move(*open_database(home.path, "host"));
  auto commit = [&](const batch& what) { REQUIRE(db->commit_later({&what, 1}).front()); };
  commit({{}, {{table::meta, own_member_key, "1"}}});
  for (member_id id : {1U, 2U}) {
    auto spec = message<schema::MemberSpec>::make([&](auto member) {
      member.setId(id);
      member.setName("m" + std::to_string(id));
      member.setFingerprint("fingerprint" + std::to_string(id));
      member.setState(member_state::ACTIVE);
    });
    cloud::assignment assigned;
    assigned.id = id;
    commit({{}, {put(table::members, location_of_member(id), spec), cloud::put_record(assigned)}});
  }
  CHECK(cloud::online_members(db->read()) == std::vector<member_id>{1, 2});

  commit({{}, {shut_out("fingerprint2")}});
  CHECK(cloud::online_members(db->read()) == std::vector<member_id>{1});
}

#include "actors/cluster/member_change.hpp"
#include "actors/cluster/membership.hpp"
#include "actors/records/location.hpp"
#include "actors/store/database.hpp"
#include "tests/support/catch.hpp"
#include "tests/support/scratch.hpp"

using namespace troupe;

TEST_CASE("a member that is removed by force is shut out before its instances are forgotten") {
  test::scratch home;
  auto db = std::move(*open_database(home.path, "host"));
  auto commit = [&](const batch& what) { REQUIRE(db->commit_later({&what, 1}).front()); };
  commit({{}, {{table::meta, own_member_key, "1"}}});
  for (member_id id : {1U, 2U})
    commit({{}, {put(table::members, location_of_member(id), message<schema::MemberSpec>::make([&](auto member) {
                       member.setId(id);
                       member.setName("m" + std::to_string(id));
                       member.setFingerprint("fingerprint" + std::to_string(id));
                       member.setState(member_state::ACTIVE);
                       member.setOfflineSince(id == 2);
                     }))}});
  commit({{}, {put(table::instances, "default/c", spec_record::make([](auto instance) {
                     instance.setProject("default");
                     instance.setName("c");
                     instance.setLocation(location_of_member(2));
                   }))}});

  commit(plan_member_removal(db->read(), {}, "m2", true).value());
  CHECK(is_shut_out(db->read(), "fingerprint2"));
  CHECK(db->read().get(table::instances, "default/c"));

  commit(plan_member_removal(db->read(), {}, "m2", true).value());
  CHECK_FALSE(db->read().get(table::instances, "default/c"));
  CHECK(find_member(db->read(), 2)->state == member_state::LEAVING);
}

#include "actors/access/identities.hpp"

#include "actors/access/access_change.hpp"
#include "actors/access/join_attempts.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/records/security_event.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

struct access_data {
  services& with;
  caf::event_based_actor* self;
  join_attempts attempts;
};
using access_ptr = std::shared_ptr<access_data>;
using plan_outcome = outcome<std::shared_ptr<saga>>;

answers<operation_record> begin(const access_ptr& me, const plan_outcome& plan) {
  if (!plan) return plan.error();
  return hand_over(me->self, me->with.find(role::operations), begin_saga{*plan});
}

answers<operation_record> join(const access_ptr& me, const join_by_token& request) {
  auto& who = request.head->who;
  if (!me->attempts.may_try(who.address, me->self->clock().now()))
    return error{fault::busy, "Too many wrong passwords or tokens came from your address; try again in a minute"};
  auto plan = plan_join(me->with.db.read(), request);
  if (plan || plan.error().code != fault::forbidden) return begin(me, plan);
  me->attempts.was_wrong(who.address, me->self->clock().now());
  batch told;
  told.events.push_back(
      security_event(*request.head, "join-refused", schema::Event::Level::WARNING, "A wrong token was given"));
  propose_quietly(me->self, me->with, told);
  return plan.error();
}

template <class Request, plan_outcome (*Plan)(const snapshot&, const Request&)>
auto planned(const access_ptr& me) {
  return [me](const Request& request) { return begin(me, Plan(me->with.db.read(), request)); };
}

} // namespace

caf::behavior identities(caf::event_based_actor* self, services& with) {
  auto me = std::make_shared<access_data>(access_data{with, self, {}});
  return handlers{
      planned<change_identity, plan_identity>(me),
      planned<note_login, plan_login>(me),
      [me](const join_by_token& request) { return join(me, request); },
  };
}

} // namespace troupe

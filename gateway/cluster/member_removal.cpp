#include "gateway/cluster/member_removal.hpp"

#include "actors/cloud/cloud_records.hpp"
#include "actors/cluster/job_requests.hpp"
#include "actors/cluster/member_change.hpp"
#include "actors/cluster/members.hpp"
#include "actors/cluster/moves.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "actors/messaging/settle_store.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/location.hpp"
#include "actors/records/lost_member.hpp"
#include "messages/try.hpp"

namespace troupe {

template <class Reply>
outcome<Reply> member_removal::ask(role whom, question<Reply> request) const {
  const auto receiver = services.find(whom);
  if (!receiver) return fail(fault::busy, "This component of the server is being restarted; try again");
  return await_reply<Reply>(actor, receiver, std::move(request));
}

outcome<void> member_removal::run() const {
  const auto member = TRY(find_removable());
  const bool is_self = member.id == own_member(services.db.read());
  if (force && !member.online) {
    // The first of two commits shuts the member out, so it could not make the second itself.
    if (is_self) return fail(fault::wrong_state, "This member counts as offline; remove it on another member");
    TRY(rescue_instances(member));
  }

  if (const auto marked = mark_as_leaving(member.id); !marked) {
    // A member that removes itself may be out before it has heard that its change was made.
    static_cast<void>(ask<void>(role::store, settle_store{}));
    return is_self && !is_clustered(services.db.read()) ? outcome<void>{} : marked;
  }
  TRY(ask<void>(role::members, await_departure{member.id}));
  notify(member);
  return {};
}

outcome<member_facts> member_removal::find_removable() const {
  const auto records = services.db.read();
  auto member = TRY(member_named(records, name));
  if (const auto share = cloud::find_assignment(records, member.id); share && !share->released && member.online)
    return fail(fault::in_use, "Cluster member \"" + name + "\" is part of the cloud; use \"troupe cloud remove\"");
  return member;
}

/// Has other members take over what the lost one has on shared storage. Its removal would delete those records.
outcome<void> member_removal::rescue_instances(const member_facts& lost) const {
  const auto plan = plan_member_removal(services.db.read(), *requestor, name, force);
  if (!plan && plan.error().code != fault::in_use) return tl::unexpected{plan.error()};

  const auto begun = ask<operation_record>(role::moves, heal_member{lost.id, heal_member::cause::removal, requestor});
  if (!begun && begun.error().code == fault::busy) return tl::unexpected{begun.error()};
  const auto rescued = begun.and_then([this](const operation_record& failover) {
    return ask<operation_record>(role::operations, await_operation{id_of(failover)}).and_then(outcome_of);
  });
  if (rescued) return {};

  // A failover that has failed does not matter if nothing is left that it could have saved.
  const auto moved = check_survivors_have_moved(services.db.read(), lost);
  return moved ? moved : fail(moved.error().code, rescued.error().message + ". " + moved.error().message);
}

// A forced removal takes two commits: the first shuts the member out, and the second deletes what it had.
outcome<void> member_removal::mark_as_leaving(member_id member) const {
  const change_members change{[head = requestor, name = name, force = force](const snapshot& records) {
    return plan_member_removal(records, *head, name, force);
  }};
  TRY(ask<void>(role::members, change));
  const auto current = find_member(services.db.read(), member);
  if (current && current->state != member_state::LEAVING) return ask<void>(role::members, change);
  return {};
}

// It would find out by itself within seconds. This way, it can join again at once.
void member_removal::notify(const member_facts& removed) const {
  if (!removed.online || !is_clustered(services.db.read())) return;
  const auto notified = std::make_shared<completion>();
  services.cluster->network()->bid_farewell(removed, [notified] { notified->complete(); });
  notified->wait();
}

} // namespace troupe

#include "actors/cluster/shutdown_evacuation.hpp"

#include "actors/cluster/instance_move.hpp"
#include "actors/cluster/moves.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/member_requests.hpp"
#include "actors/messaging/pool_drivers.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/leases.hpp"
#include "actors/storage/pools.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

constexpr warning_kind not_restored{"Member is not restored after its shutdown", schema::Warning::Severity::MODERATE};
constexpr const char* evacuated_for_shutdown = "evacuated for a shutdown"; // of table::meta
constexpr std::chrono::minutes evacuation_patience{7}; // systemd gives the daemon ten, also for what has stayed

envelope<schema::ClusterMemberStatePost> own_state_request(const job_context& job, const char* action) {
  return {message<schema::ClusterMemberStatePost>::make([&](auto post) { post.setAction(action); }), job.head};
}

bool has_quorum(const job_context& job) {
  return job.with.cluster->now().current && job.with.cluster->now().leader != 0;
}

bool has_running_instances(const snapshot& records) {
  return std::ranges::any_of(keys_of(records, table::statuses),
                             [&](auto& key) { return is_running_here(records, key); });
}

outcome<void> check_may_restore(const job_context& job) {
  auto is_available = [&](auto& pool) { return job.with.pools->is_available(pool); };
  if (!has_quorum(job) || is_revoked(find_lease(job.records(), job.self())) ||
      !std::ranges::all_of(keys_of(job.records(), table::own_pools), is_available))
    return fail(fault::unavailable, "The member lacks the quorum, its lease or a storage pool");
  return {};
}

} // namespace

outcome<void> evacuate_for_shutdown(job_context& job) {
  auto self = find_member(job.records(), job.self());
  if (!self || (self->state != member_state::ACTIVE && self->state != member_state::RESTORING) ||
      !server_flag(job.records(), "cluster.evacuate_on_shutdown") || !has_quorum(job) ||
      !has_running_instances(job.records()))
    return {};
  TRY(job.commit({{}, {{table::meta, evacuated_for_shutdown, "true"}}}));
  auto id = id_of(TRY(job.ask<operation_record>(role::moves, own_state_request(job, "evacuate"))));
  auto has_ended = [&] {
    auto now = load<schema::Operation>(job.records(), table::operations, id);
    return now && is_over(state_of(*now));
  };
  TRY(job.await_records(evacuation_patience, has_ended));
  return has_ended() ? outcome<void>{}
                     : call_member_and_wait(job.with, job.self(), cancel_request(id)).map([](auto&&) {});
}

// The other members may not reach this one yet, or be starting themselves.
outcome<void> restore_after_shutdown(job_context& job) {
  constexpr std::chrono::seconds first_pause{2}, last_pause{600};
  if (!job.records().get(table::meta, evacuated_for_shutdown)) return {};
  auto is_out = [&] {
    auto self = find_member(job.records(), job.self());
    return self && (is_evacuated(*self) || self->state == member_state::RESTORING);
  };
  TRY(job.retry(std::chrono::hours{24}, [&] { return check_may_restore(job); }));
  for (auto pause = first_pause; is_out(); pause = std::min(2 * pause, last_pause)) {
    auto done = pause == last_pause ? outcome<void>{}
                                    : job.run(role::moves, own_state_request(job, "restore"), on_cancel::finish);
    if (!done) raise_warning(job.with, not_restored, "", "/1.0/cluster", done.error().message);
    TRY(job.await_records(pause, std::not_fn(is_out)));
  }
  resolve_warning(job.with, not_restored, "", "/1.0/cluster");
  return job.commit({{}, {erase(table::meta, evacuated_for_shutdown)}});
}

} // namespace troupe

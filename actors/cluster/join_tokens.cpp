#include "actors/cluster/join_tokens.hpp"

#include "actors/cluster/invitations.hpp"
#include "actors/cluster/member_change.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/messaging/fiber_requests.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/location.hpp"
#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {

outcome<invited_member> join_tokens::issue(const invite_member& request) {
  constexpr size_t secret_bytes = 32;
  TRY(check_new_member_name(with_.db.read(), request.name));
  const auto expires_at = token_expiry(with_.db.read());
  const auto record = TRY(begin_token_operation(request, expires_at));
  const auto operation = id_of(record);
  tokens_.emplace(operation, issued_join_token{request.name});
  if (expires_at != 0)
    fibers_.start_after(std::chrono::nanoseconds{expires_at - now_ns()}, [this, operation] {
      end(operation, fail(fault::timed_out, "The token has expired"));
      on_expiry_();
    });

  const auto secret = random_hex(secret_bytes);
  const auto stored = await_commit(fibers_.self, with_, invitation_of(request, operation, secret, expires_at));
  if (!stored) {
    end(operation, stored);
    return tl::unexpected{stored.error()};
  }
  if (const auto token = tokens_.find(operation); token != tokens_.end()) token->second.is_stored = true;
  return invited_member{record, secret};
}

outcome<operation_record> join_tokens::begin_token_operation(const invite_member& request, int64_t expires_at) {
  auto operation = join_token_operation(with_.db.read(), request, expires_at);
  operation.owner = handle_of(fibers_.self);
  return await_reply<operation_record>(fibers_.self, with_.find(role::operations), operation);
}

void join_tokens::end(const std::string& operation, const outcome<void>& result) {
  if (tokens_.erase(operation) > 0) send(fibers_.self, with_.find(role::operations), finish_live{operation, result});
}

void join_tokens::end_used(const snapshot& records) {
  for (const auto& [operation, token] : auto{tokens_}) {
    if (!token.is_stored || operation_of_invitation(records, token.member_name) == operation) continue;
    const bool has_joined = member_named(records, token.member_name).has_value();
    end(operation, has_joined ? outcome<void>{} : fail(fault::cancelled, "The token was replaced by a newer one"));
  }
}

void join_tokens::erase_ended_invitations(batch& into, const snapshot& records) const {
  for (const auto& name : keys_of(records, table::invitations)) {
    const auto operation = operation_of_invitation(records, name);
    if (operation.empty() && !has_expired(records, name)) continue;
    const auto issuer = member_in_id(operation);
    const bool has_operation =
        issuer == own_member(records) ? tokens_.contains(operation) : find_member(records, issuer).has_value();
    if (has_operation) continue;
    into.conditions.push_back(unchanged(records, table::invitations, name));
    into.writes.push_back(erase(table::invitations, name));
  }
}

} // namespace troupe

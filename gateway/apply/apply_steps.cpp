#include "gateway/apply/apply_steps.hpp"

#include "actors/messaging/warnings.hpp"
#include "actors/records/members.hpp"
#include "gateway/apply/resource_actions.hpp"
#include "gateway/cluster/member_headers.hpp"
#include "messages/config_key.hpp"
#include "messages/try.hpp"

namespace troupe {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(local_request, method, target, body, etag, idempotency_key, member)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(field_change, path, before, after)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(planned_change, action, of, changes, created_at)

namespace {

constexpr warning_kind partial_rollback{"Apply was not rolled back completely", schema::Warning::Severity::MODERATE};
constexpr int update_attempts = 5;

// The operation's own journal is public, so the values that a step needs for its undo are stored beside it.
struct step_journal {
  std::string caller;
  std::vector<planned_change> changes; // one, except in the record of the deletions
  local_request request = {};
  std::string result = {}; // "done" or "failed"; empty: it is not known. Of the deletions: why some have failed
};
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(step_journal, caller, changes, request, result)

bool has_unknown_outcome(const error& why) { return why.code == fault::unavailable || why.code == fault::cancelled; }

// A disk cannot shrink, and a running VM cannot give up CPUs or memory.
bool may_only_grow(const field_change& one) { return has_word("size limits.cpu limits.memory", one.path.back()); }

class apply_step_runner {
public:
  template <class Step>
  apply_step_runner(services& with, local_api& api, const Step& step)
      : session_{with, api, {.who = step.head->who, .parent = step.operation()}},
        key_{"apply/" + step.operation() + '/' + std::string{step.arg("number")}} {
    auto stored = unchanged(with.db.read(), table::meta, key_).value;
    if (!stored) return;
    journal_ = nlohmann::json::parse(*stored).get<step_journal>();
    session_.head.who = caller_from_text(journal_->caller, with.db.read());
  }

  outcome<step_result> change(const planned_change& planned) {
    auto done = perform(planned);
    for (int attempt = 1; !done && is_retried_ && attempt < update_attempts; ++attempt)
      done = perform(planned, attempt);
    if (!done) return failure_of(planned.of, done.error());
    return step_result{{{}, {erase(table::meta, key_)}}};
  }

  outcome<step_result> record(const change_set& all) const {
    TRY(check_deletions(session_, all));
    step_result out;
    for (const auto& one : all.declared) {
      auto live = TRY(session_.find(one.of));
      if (!live) return failure_of(one.of, {fault::precondition, "It was deleted during the apply"});
      auto observed = fields_of(live->metadata, one.fields);
      std::erase_if(observed, [](const auto& field) { return field.first.back().starts_with("volatile."); });
      auto bytes = nlohmann::json(applied_record{all.document, one.of, one.values, observed}).dump();
      if (session_.with.db.read().get(table::counters, one.of.key()) != bytes)
        out.more.writes.push_back({table::counters, one.of.key(), bytes});
    }
    for (const auto& key : all.released) out.more.writes.push_back(erase(table::counters, key));
    step_journal deletions{caller_text(session_.head.who)};
    std::ranges::copy_if(all.changes, std::back_inserter(deletions.changes),
                         [](const auto& one) { return one.action == "delete"; });
    deletions.request.method = all.document.empty() ? "" : "prune";
    if (!deletions.changes.empty()) out.more.writes.push_back({table::meta, key_, nlohmann::json(deletions).dump()});
    return out;
  }

  // A refusal does not stop the others. The next step reports it.
  outcome<step_result> delete_all() {
    if (!journal_) return step_result{};
    for (const auto& one : std::exchange(journal_->changes, {})) {
      // The record goes with its resource, so a repeat cannot delete a new one of the same name.
      if (journal_->request.method == "prune" && !session_.with.db.read().get(table::counters, one.of.key())) continue;
      auto done = while_unavailable(session_, [&] { return delete_resource(session_, one.of, one.created_at); });
      if (!done && has_unknown_outcome(done.error())) return failure_of(one.of, done.error());
      if (!done)
        journal_->result += (journal_->result.empty() ? "" : "; ") + failure_of(one.of, done.error()).value().message;
    }
    return step_result{{{}, {{table::meta, key_, nlohmann::json(*journal_).dump()}}}};
  }

  outcome<step_result> report() const {
    if (journal_ && !journal_->result.empty())
      return fail(fault::in_use, "All other changes were applied, but a deletion failed. " + journal_->result);
    return step_result{{{}, {erase(table::meta, key_)}}};
  }

  outcome<void> undo() {
    if (!journal_) return {};
    if (!journal_->changes.empty()) {
      auto undone = while_unavailable(session_, [this] { return take_back(); });
      if (!undone) return failure_of(journal_->changes.front().of, undone.error());
    }
    return commit_write(erase(table::meta, key_));
  }

private:
  outcome<void> commit_write(write one) const {
    return read_answer<void>(
        ask_and_wait(session_.with.system, session_.with.find(role::store), propose{{{}, {std::move(one)}}}));
  }
  outcome<void> store_journal() const { return commit_write({table::meta, key_, nlohmann::json(*journal_).dump()}); }

  // The values that the resource has now are those that an undo restores.
  outcome<local_request> prepare_update(planned_change& change) const {
    auto live = TRY(session_.find(change.of));
    if (!live) return fail(fault::not_found, "It was deleted in the meantime");
    for (auto& one : change.changes) {
      auto now = value_at(fields_of(live->metadata, one.path[0]), one.path);
      if (now != one.before && now != one.after && !change.overwrites && !one.is_redacted)
        return fail(fault::precondition, field_name(one.path) + " was changed in the meantime");
      one.before = now;
    }
    return update_request(change.of, *live, change.changes);
  }

  outcome<local_request> prepare(planned_change& change) const {
    if (change.action == "update") return prepare_update(change);
    if (change.action == "rename") return local_request{"POST", change.of.url(), change.body};
    if (change.action != "create") return power_request(change.of, change.action);
    local_request out{"POST", change.of.collection().url(), change.body};
    change.of.target.clear();
    if (change.of.type != "instance" || !is_clustered(session_.with.db.read())) return out;
    // A request with an idempotency key would be placed by that key, instead of by the members' loads.
    auto member = TRY(session_.dry_run(out));
    out.member = TRY(member_named(session_.with.db.read(), member)).id;
    return out;
  }

  outcome<void> perform(planned_change change, int attempt = 0) {
    is_retried_ = false;
    auto request = TRY(prepare(change));
    if (!change.of.path.starts_with("/1.0/cluster/")) // those requests start no operation
      request.idempotency_key = key_ + '/' + std::to_string(attempt);
    journal_ = step_journal{caller_text(session_.head.who), {std::move(change)}, std::move(request)};
    TRY(store_journal());
    auto done = send_request();
    is_retried_ = !done && done.error().code == fault::precondition && journal_->changes.front().action == "update";
    if (!journal_->result.empty()) TRY(store_journal());
    return done;
  }

  // A repeat with the same idempotency key tells the outcome of the first request. If that never arrived, the repeat
  // makes the change, so either way the outcome is known afterwards.
  outcome<void> send_request() {
    auto& change = journal_->changes.front();
    auto done = session_.call(journal_->request);
    if (!done && has_unknown_outcome(done.error())) return tl::unexpected{done.error()};
    bool may_have_committed = done || done.error().code == fault::backend_failed;
    if (may_have_committed && change.action == "create")
      if (auto live = TRY(session_.with_all_permissions().find(change.of)); live && change.of.has_data())
        change.created_at = live->metadata.value("created_at", "");
    journal_->result = may_have_committed ? "done" : "failed";
    return done.map([](auto&&) {});
  }

  outcome<void> take_back() {
    if (journal_->result.empty()) {
      auto repeated = send_request();
      if (journal_->result.empty()) return repeated;
      TRY(store_journal());
    }
    if (journal_->result != "done") return {};
    auto session = session_.with_all_permissions();
    const auto& change = journal_->changes.front();
    if (change.action == "update") return take_back_update(session, change);
    if (change.action == "rename") return rename_back(session, change);
    if (change.action != "create") return restore_power_state(session, change);
    if (change.of.has_data() && change.created_at.empty()) return {}; // the request has left nothing
    return delete_resource(session, change.of, change.created_at, true);
  }

  static outcome<void> take_back_update(const api_session& session, const planned_change& change) {
    auto reverse = reversed(change.changes);
    auto done = update_fields(session, change.of, reverse);
    if (done || has_unknown_outcome(done.error()) || std::erase_if(reverse, may_only_grow) == 0) return done;
    TRY(update_fields(session, change.of, reverse));
    raise_warning(session.with, partial_rollback, change.of.project, change.of.url(),
                  "It keeps its new size or limits: " + done.error().message);
    return {};
  }

  api_session session_;
  const std::string key_;
  std::optional<step_journal> journal_;
  bool is_retried_ = false; // the ETag has changed between the read and the update
};

} // namespace

outcome<step_result> do_apply_step(services& with, local_api& api, const step_act& act) {
  apply_step_runner runner{with, api, act};
  if (act.kind() == "apply.delete") return runner.delete_all();
  if (act.kind() == "apply.report") return runner.report();
  auto all = input_of<change_set>(act);
  if (!all) return fail(fault::internal, "The changes of the operation are lost");
  if (act.kind() == "apply.record") return runner.record(*all);
  return runner.change(all->changes.at(std::stoul(std::string{act.arg("number")})));
}

outcome<void> undo_apply_step(services& with, local_api& api, const step_undo& undo) {
  return apply_step_runner{with, api, undo}.undo();
}

} // namespace troupe

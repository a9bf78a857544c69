#include "gateway/apply/apply_steps.hpp"

#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/readiness.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/operations/undo_remark.hpp"
#include "actors/records/members.hpp"
#include "actors/records/project_shares.hpp"
#include "actors/records/versioned_ids.hpp"
#include "gateway/apply/applied_record.hpp"
#include "gateway/apply/change_effects.hpp"
#include "gateway/apply/dependencies.hpp"
#include "gateway/apply/resource_actions.hpp"
#include "gateway/apply/resource_trail.hpp"
#include "gateway/apply/source_credentials.hpp"
#include "gateway/cluster/member_headers.hpp"
#include "gateway/trust/trust.hpp"
#include "messages/config_key.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(local_request, method, target, body, etag, idempotency_key, member,
                                                if_id)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(field_change, path, before, after)
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(planned_change, action, of, changes, created_at, to_trash, digest)

namespace {

constexpr warning_kind partial_rollback{"Apply was not rolled back completely", schema::Warning::Severity::MODERATE};
constexpr warning_kind pending_rollback{"Rollback of an apply is pending", schema::Warning::Severity::HIGH};
constexpr std::chrono::minutes rollback_age_max{10}; // later, what an interrupted apply has created may be in service
constexpr int update_attempts = 5;
constexpr std::chrono::milliseconds actor_restart_pause{500};
constexpr std::chrono::minutes late_event_patience{1}; // until the event of another cluster member is in this one's log

// The operation's own journal is public, so the values that a step needs for its undo are stored beside it.
struct step_journal {
  std::string caller;
  std::vector<planned_change> changes; // one, except in the record of the deletions
  local_request request = {};
  std::string result = {}; // "done" or "failed"; empty: it is not known. Of the deletions: why some have failed
  // 1.0.39 and earlier did not store these.
  uint64_t since = 0;        // the number of the last event before the request
  std::string document = {}; // that prunes
  bool is_forced = false;    // the user has forced these deletions. 1.0.553 and earlier did not store it
};
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(step_journal, caller, changes, request, result, since, document,
                                                is_forced)

bool has_unknown_outcome(const error& why) { return why.code == fault::unavailable || why.code == fault::cancelled; }

// An actor that has failed may have passed the request on.
bool may_have_lost_reply(const error& why) { return why.code == fault::busy || why.code == fault::backend_failed; }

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
    journal_ = parse_json(*stored).get<step_journal>();
    session_.head.who = caller_from_text(journal_->caller, with.db.read());
  }

  outcome<step_result> change(const change_set& all, planned_change planned) {
    const auto* listed = all.listing_of(planned.of);
    if (listed != nullptr) {
      planned.of.id = *listed->id;
      secrets_ = listed->secrets;
      server_with_credentials_ = listed->server_with_credentials;
      if (has_word("start unfreeze", planned.action))
        if (auto ready = await_dependencies(session_, *listed); !ready) return failure_of(planned.of, ready.error());
    }
    auto done = perform(planned);
    for (int attempt = 1; !done && is_retried_ && attempt < update_attempts; ++attempt)
      done = perform(planned, attempt);
    if (done && listed != nullptr && planned.action == "create") done = note_created(*listed);
    if (done) done = observe_change(session_, all, planned);
    if (!done) return failure_of(planned.of, done.error());
    return step_result{{{}, {erase(table::meta, key_)}}};
  }

  outcome<step_result> record(const change_set& all) {
    TRY(refresh_caller());
    TRY(check_deletions(session_, all));
    step_result out;
    out.more = TRY(record_apply(session_, all));
    step_journal deletions{.caller = caller_text(session_.head.who), .since = last_event(), .document = all.document};
    std::ranges::copy_if(all.changes, std::back_inserter(deletions.changes),
                         [](const auto& one) { return one.action == "delete"; });
    deletions.is_forced = all.kind == "apply.force";
    deletions.request.method = all.document.empty() ? "" : "prune";
    if (!deletions.changes.empty())
      out.more.writes.push_back({table::meta, key_, dump_json(nlohmann::json(deletions))});
    return out;
  }

  // A refusal does not stop the others. The next step reports it.
  outcome<step_result> delete_all() {
    if (!journal_) return step_result{};
    for (const auto& one : std::exchange(journal_->changes, {})) {
      auto done = while_unavailable([&] { return delete_planned(one); });
      if (!done && has_unknown_outcome(done.error())) return failure_of(one.of, done.error());
      if (!done)
        journal_->result += (journal_->result.empty() ? "" : "; ") + failure_of(one.of, done.error()).value().message;
    }
    return step_result{{{}, {{table::meta, key_, dump_json(nlohmann::json(*journal_))}}}};
  }

  outcome<step_result> report() const {
    if (journal_ && !journal_->result.empty())
      return fail(fault::in_use, "All other changes were applied, but a deletion failed. " + journal_->result);
    return step_result{{{}, {erase(table::meta, key_)}}};
  }

  outcome<void> undo(bool is_recovered) {
    if (!journal_) return {};
    if (!journal_->changes.empty()) {
      is_recovered_ = is_recovered;
      auto of = journal_->changes.front().of;
      if (auto undone = while_unavailable([this] { return take_back(); }); !undone) {
        raise_warning(session_.with, pending_rollback, of.project, of.url(),
                      "The operation " + session_.head.parent + " could not roll it back: " + undone.error().message +
                          ". It tries again at the next start of the daemon, and at the next apply of the document");
        return failure_of(of, undone.error());
      }
      if (is_recovered) resolve_warning(session_.with, pending_rollback, of.project, of.url());
    }
    TRY(commit_write(erase(table::meta, key_)));
    if (remarks_.empty()) return {};
    return tl::unexpected{undone_with_remark(joined(remarks_, ". "))};
  }

private:
  local_request as_sent(const local_request& request) const {
    return with_credentials(request, server_with_credentials_);
  }
  outcome<void> commit_write(write one) const { return commit_and_wait(session_.with, {{}, {std::move(one)}}); }
  outcome<void> store_journal() const {
    return commit_write({table::meta, key_, dump_json(nlohmann::json(*journal_))});
  }

  // The name may belong to another resource already.
  outcome<void> note_created(const declared_resource& listed) const {
    if (!has_ids(session_.with.db.read())) return {};
    auto event = own_event();
    if (!event) return fail(fault::precondition, "No event shows that the apply has created it");
    *listed.id = event->read([](auto e) { return text(e.getResourceId()); });
    return {};
  }

  // Before the request, whose event must not have their values. The dry run shows that the caller may set them.
  outcome<void> declare_secrets(const resource_ref& of, const local_request& request) const {
    auto marks = marks_of_secrets(session_.with.db.read(), of, secrets_);
    if (marks.empty()) return {};
    TRY(session_.dry_run(as_sent(request)));
    return commit_and_wait(session_.with, {{}, marks});
  }

  outcome<void> refresh_caller() {
    session_.head.who = TRY(with_current_permissions(session_.head.who, session_.with.db.read()));
    return {};
  }

  uint64_t last_event() const { return session_.with.db.read().last_seq(); }

  bool is_replaced(const resource_ref& of, uint64_t since) const {
    return since != 0 && !is_same_since(session_.with.db, of, since);
  }

  // Neither a late deletion nor its repeat may hit a new resource of the same name.
  outcome<void> delete_planned(const planned_change& one) {
    if (journal_->request.method == "prune") {
      auto record = find_applied_record(session_.with.db.read(), one.of); // it is erased with its resource
      if (!record) return {};
      if (!journal_->document.empty() && !record->is_prunable_by(journal_->document))
        return fail(fault::in_use, "Another document lists it now");
    } else if (one.of.id.empty() && is_replaced(one.of, journal_->since)) {
      return {};
    }
    TRY(refresh_caller());
    return delete_resource(session_, one, {.is_forced = journal_->is_forced});
  }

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
    if (change.action == "rename") return change.of.request("POST", change.body);
    if (!change.from_trash.empty()) return restore_request_of(change);
    if (auto live = change.action == "stop" ? TRY(session_.find(change.of)) : std::nullopt)
      return clean_stop_request(change.of, live->metadata);
    if (change.action != "create") return power_request(change.of, change.action);
    local_request out{"POST", change.of.collection().url(), change.body};
    change.of.target.clear();
    if (change.of.type != "instance" || !is_clustered(session_.with.db.read())) return out;
    // A request with an idempotency key would be placed by that key, instead of by the members' loads.
    auto member = TRY(session_.dry_run(as_sent(out)));
    out.member = TRY(member_named(session_.with.db.read(), member)).id;
    return out;
  }

  outcome<void> perform(planned_change change, int attempt = 0) {
    is_retried_ = false;
    TRY(refresh_caller());
    auto request = TRY(prepare(change));
    if (change.action == "create" || change.action == "update") TRY(declare_secrets(change.of, request));
    if (change.action == "create") session_.head.former_id = change.of.id;
    if (!change.of.path.starts_with("/1.0/cluster/")) // those requests start no operation
      request.idempotency_key = key_ + '/' + std::to_string(attempt);
    journal_ = step_journal{caller_text(session_.head.who), {std::move(change)}, std::move(request), "", last_event()};
    TRY(store_journal());
    auto done = send_request();
    is_retried_ = !done && done.error().code == fault::precondition && journal_->changes.front().action == "update";
    if (!journal_->result.empty()) TRY(store_journal());
    return done;
  }

  // A repeat with the same idempotency key tells the outcome of the first request. If that never arrived, the repeat
  // makes the change, so either way the outcome is known afterwards.
  outcome<void> send_request() {
    auto done = session_.call(as_sent(journal_->request));
    if (!done && may_have_lost_reply(done.error()) && !journal_->request.idempotency_key.empty()) {
      pause_for(actor_restart_pause);
      done = session_.call(as_sent(journal_->request));
    }
    if (!done && has_unknown_outcome(done.error())) return tl::unexpected{done.error()};
    journal_->result = done ? "done" : "failed";
    return done.map([](auto&&) {});
  }

  // A request can fail after its commit, and succeed without creating anything. Only its own event proves a change.
  std::optional<message<schema::Event>> own_event() const {
    const auto& change = journal_->changes.front();
    bool may_be_late = change.action == "create" && journal_->result == "done" && is_clustered(session_.with.db.read());
    std::optional<message<schema::Event>> event;
    auto has_come = [&] {
      event = event_of_request(session_.with.db, journal_->since, session_.head.parent,
                               journal_->request.idempotency_key, change);
      return event || !may_be_late;
    };
    session_.with.ready->commits.wait_until(has_come, late_event_patience);
    return event;
  }

  outcome<void> leave_in_place(const resource_ref& of, const std::string& why) const {
    raise_warning(session_.with, partial_rollback, of.project, of.url(), why);
    return {};
  }

  // The events of the other members show what has happened while this one was away.
  outcome<void> catch_up_with_events() const {
    auto& with = session_.with;
    if (!is_recovered_ || !is_clustered(with.db.read())) return {};
    if (auto now = with.cluster->now(); !now.current || now.leader == 0)
      return fail(fault::unavailable, "The cluster has no leader");
    auto members = all_members(with.db.read());
    std::erase_if(members, [](auto& one) { return !one.online || one.state == member_state::JOINING; });
    return await_events_of(with, members);
  }

  /// A use is an event of the resource's member. False: it has left the member `creator`, whose events may be missing.
  outcome<bool> has_all_uses(const resource_ref& of, member_id creator) const {
    auto& with = session_.with;
    if (creator == 0 || !is_clustered(with.db.read())) return true;
    auto live = TRY(session_.with_all_permissions().find(of));
    if (!live) return true;
    auto first = find_member(with.db.read(), creator);
    if (!first) return false;
    auto current = member_named(with.db.read(), live->metadata.value("location", "")).value_or(*first);
    if (current.id != creator && !first->online) return false;
    TRY(await_events_of(with, current.id == creator ? std::vector{current} : std::vector{*first, current}));
    return true;
  }

  bool is_late() const {
    auto own = load<schema::Operation>(session_.with.db.read(), table::operations, session_.head.parent);
    auto age = own ? now_ns() - own->read([](auto op) { return op.getCreatedAt(); }) : 0;
    return is_recovered_ && std::chrono::nanoseconds{std::abs(age)} > rollback_age_max; // the clock may be set
  }

  /// Why the change has to stay; "" if it need not. `event`: the last one before others could see the change.
  std::string reason_to_keep(const planned_change& change, uint64_t event) const {
    const auto& db = session_.with.db;
    if (is_replaced(subject_after(change), event)) return "It was renamed or deleted during the apply";
    if (is_recovered_ && event != 0 && is_superseded_since(db, event, session_.head.parent))
      return "It was left as it is, because the document has been applied again";
    bool is_start = change.action == "start" || change.action == "unfreeze";
    if (!is_start && (change.action != "create" || !change.of.has_data())) return "";
    std::string kept = is_start ? "It was not stopped" : "It was not deleted";
    if (event != 0 && is_used_by_others_since(db, change.of, event, session_.head.parent))
      return kept + ", because another client has used it";
    return is_late() ? kept + ", because it may have been in use since the apply was interrupted" : "";
  }

  outcome<void> take_back() {
    TRY(catch_up_with_events());
    auto member = journal_->request.member; // a removed one cannot answer, and commits nothing more
    if (journal_->result.empty() && (member == 0 || find_member(session_.with.db.read(), member))) {
      auto repeated = send_request();
      if (journal_->result.empty()) return repeated;
      TRY(store_journal());
    }
    auto event = own_event();
    if (!event && journal_->result != "done") return {};
    auto session = session_.with_all_permissions();
    auto change = journal_->changes.front();
    uint64_t number = event ? event->read([](auto e) { return e.getSeq(); }) : 0;
    if (event && change.action == "create" && change.of.has_data() && !is_late() &&
        !TRY(has_all_uses(change.of, event->read([](auto e) { return e.getOrigin(); }))))
      return leave_in_place(change.of, "It was not deleted, because it may have been used on a member that is lost");
    change.digest = digest_of_deletion(session.with.db.read(), change); // a snapshot may come after the next check
    if (auto why = reason_to_keep(change, std::max(number, journal_->since)); !why.empty())
      return leave_in_place(change.of, why);
    if (change.action == "update") return take_back_update(session, change, number);
    if (change.action == "rename") return rename_back(session, change);
    if (change.action == "stop" && !check_not_suspended(session.with.db.read(), change.of.project))
      return leave_in_place(change.of, "It was not started again, because its project is suspended");
    if (change.action != "create") return restore_power_state(session, change);
    if (!event)
      return leave_in_place(change.of, "It was not deleted, because no event shows that the apply created it");
    return event->read([&](auto e) { return take_back_creation(session, change, e); });
  }

  outcome<void> take_back_creation(const api_session& session, planned_change change, schema::Event::Reader event) {
    auto& of = change.of;
    of.id = event.getResourceId();
    auto committed = to_changes(event.getChanges());
    if (find_applied_record(session.with.db.read(), of))
      return leave_in_place(of, "It was not deleted, because another document lists it now");
    if (auto alone = check_no_children(session.with.db.read(), of); !alone)
      return leave_in_place(of, alone.error().message);
    auto created = std::ranges::find(committed, field_path{"created_at"}, &field_change::path);
    if (created != committed.end() && !created->is_redacted) change.created_at = created->after;
    auto done = delete_created(session, change, true);
    if (done && of.type == "instance") return take_back_image_volumes(session, event);
    if (done || has_unknown_outcome(done.error()) || may_have_lost_reply(done.error())) return done;
    return leave_in_place(of, "It was not deleted: " + done.error().message); // something that has stayed uses it
  }

  // Only a guest knows what it has written to a volume, so one that it may have mounted is never destroyed.
  outcome<void> delete_created(const api_session& session, planned_change change, bool is_unprotected) {
    if (change.of.type != "storage_volume" || !may_have_been_mounted(session.with, change.of, journal_->since))
      return delete_resource(session, change, {is_unprotected});
    change.to_trash = true;
    change.digest.clear(); // a new snapshot goes to the trash too
    auto done = delete_resource(session, change, {is_unprotected});
    if (!done && has_unknown_outcome(done.error())) return done;
    remarks_.push_back(change.of.title() + (done ? " is in the trash" : " was kept") +
                       ", because an instance may have written to it");
    return done ? done : leave_in_place(change.of, "It was not moved to the trash: " + done.error().message);
  }

  // The creation of an application container also creates a volume for each VOLUME of its image.
  outcome<void> take_back_image_volumes(const api_session& session, schema::Event::Reader creation) {
    for (const auto& [event, of] :
         volumes_created_by(session.with.db, journal_->since, view(creation.getOperation()))) {
      planned_change change{"create", of};
      change.digest = digest_of_deletion(session.with.db.read(), change);
      if (auto why = reason_to_keep(change, event); !why.empty())
        TRY(leave_in_place(of, why));
      else if (auto done = delete_created(session, change, false); !done)
        TRY(leave_in_place(of, "It was not deleted: " + done.error().message));
    }
    return {};
  }

  // A value that was set after the step's own event (0: unknown) is not the step's any more.
  outcome<void> take_back_update(const api_session& session, const planned_change& change, uint64_t event) const {
    auto reverse = reversed(change.changes);
    auto updated = event == 0 ? std::set<field_path>{} : fields_updated_since(session.with.db, change.of, event);
    auto is_theirs = [&](const field_change& one) {
      auto is_same = [&](const field_path& path) { // half a device would not be valid
        return path == one.path || (path[0] == "devices" && one.path[0] == "devices" && path[1] == one.path[1]);
      };
      return std::ranges::any_of(updated, is_same);
    };
    std::erase_if(reverse, is_theirs);
    auto done = update_fields(session, change.of, reverse);
    return done || has_unknown_outcome(done.error()) ? done : take_back_singly(session, change.of, reverse);
  }

  // A former value may be refused for good: a disk cannot shrink, and a profile may have been deleted.
  outcome<void> take_back_singly(const api_session& session, const resource_ref& of,
                                 const field_changes& reverse) const {
    std::map<field_path, field_changes> groups;
    for (const auto& one : reverse) {
      bool is_whole_device = one.path[0] == "devices" && !may_only_grow(one);
      groups[is_whole_device ? field_path{one.path[0], one.path[1]} : one.path].push_back(one);
    }
    std::string kept;
    for (const auto& [path, changes] : groups) {
      auto done = update_fields(session, of, changes);
      if (done) continue;
      if (has_unknown_outcome(done.error()) || (may_have_lost_reply(done.error()) && !may_only_grow(changes.front())))
        return done;
      kept += (kept.empty() ? "It keeps its new " : "; and its new ") + field_name(path) + ": " + done.error().message;
    }
    return kept.empty() ? outcome<void>{} : leave_in_place(of, kept);
  }

  api_session session_;
  const std::string key_;
  std::optional<step_journal> journal_;
  secret_names secrets_;
  std::string server_with_credentials_;
  std::vector<std::string> remarks_; // of the undo, for the operation's error
  bool is_recovered_ = false;        // the undo follows a restart, or an attempt that has failed
  bool is_retried_ = false;          // the ETag has changed between the read and the update
};

} // namespace

outcome<step_result> do_apply_step(services& with, local_api& api, const step_act& act) {
  apply_step_runner runner{with, api, act};
  if (act.kind() == "apply.delete") return runner.delete_all();
  if (act.kind() == "apply.report") return runner.report();
  auto all = input_of<change_set>(act);
  if (!all) return fail(fault::internal, "The changes of the operation are lost");
  if (act.kind() == "apply.record") return runner.record(*all);
  return runner.change(*all, all->changes.at(std::stoul(std::string{act.arg("number")})));
}

outcome<void> undo_apply_step(services& with, local_api& api, const step_undo& undo) {
  return apply_step_runner{with, api, undo}.undo(undo->getRecovered());
}

} // namespace troupe

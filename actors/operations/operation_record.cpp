#include "actors/operations/operation_record.hpp"

#include "actors/operations/job_kinds.hpp"
#include "actors/records/error_record.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "actors/records/members.hpp"
#include "actors/records/records.hpp"
#include "messages/config_key.hpp"
#include "messages/json_text.hpp"
#include "messages/percent.hpp"
#include "runtime/base/uuid.hpp"

#include <format>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

using resource_list = std::vector<std::pair<std::string, std::vector<std::string>>>;

void fill_common(schema::Operation::Builder op, const std::string& id, const std::string& location,
                 std::string_view kind, std::string_view description, const header& head,
                 const resource_list& resources, std::string_view entity, const std::string& metadata) {
  op.setId(id);
  op.setKind(std::string{kind});
  op.setDescription(std::string{description});
  op.setCreatedAt(now_ns());
  op.setUpdatedAt(op.getCreatedAt());
  op.setState(schema::Operation::State::RUNNING);
  op.setLocation(location);
  op.setProject(head.project);
  op.setRequestId(head.request_id);
  if (!head.traceparent.empty()) op.setTraceparent(head.traceparent);
  if (!head.request_id.empty()) op.setRequestDigest(head.request_digest);
  op.setParent(head.parent);
  op.setEntity(std::string{entity});
  op.setMetadata(metadata);
  fill(op.initOwner(), head.who);
  auto list = op.initResources(static_cast<unsigned>(resources.size()));
  for (unsigned i = 0; i < resources.size(); ++i) {
    auto urls = resources[i].second;
    for (auto& url : urls) url = shown_url(url);
    list[i].setName(resources[i].first);
    fill(list[i].initItems(static_cast<unsigned>(urls.size())), urls);
  }
}

void fill_step(schema::Step::Builder into, const saga_step& step, bool after) {
  into.setKind(step.kind);
  into.setAfter(after);
  fill(into.initArgs(static_cast<unsigned>(step.args.size())), step.args);
}

void fill_steps(schema::Operation::Builder op, const saga& what) {
  op.setMayCancel(can_be_cancelled(what));
  auto steps = op.initSteps(static_cast<unsigned>(what.before.size() + what.after.size()));
  unsigned i = 0;
  for (auto& step : what.before) fill_step(steps[i++], step, false);
  for (auto& step : what.after) fill_step(steps[i++], step, true);
}

// Separators are zero bytes: no part can hold one.
std::string request_key(schema::Principal::Reader who, std::string_view project, std::string_view request_id) {
  std::string key = std::to_string(static_cast<int>(who.getProtocol()));
  for (auto part : {view(who.getUsername()), project, request_id}) {
    key += '\0';
    key += part;
  }
  return key;
}

// LXD's clients show any of them: one that is over must not stay beside that of the step which runs.
bool is_progress(std::string_view key) { return key.ends_with("_progress"); }
void forget_progress(nlohmann::json& metadata) {
  for (auto at = metadata.begin(); at != metadata.end();)
    at = is_progress(at.key()) ? metadata.erase(at) : std::next(at);
}

// It only allocates to enlarge the structs of a record that an older release has stored.
class adopting_builder final : public capnp::MessageBuilder {
public:
  explicit adopting_builder(kj::ArrayPtr<SegmentInit> segments) : MessageBuilder{segments} {}
  ~adopting_builder() noexcept(false) override = default;

  kj::ArrayPtr<capnp::word> allocateSegment(unsigned words) override {
    auto& added = added_.emplace_back(kj::heapArray<capnp::word>(words));
    std::memset(added.asBytes().begin(), 0, added.asBytes().size());
    return added;
  }

private:
  std::vector<kj::Array<capnp::word>> added_;
};

/// Like `changed`, but copies bytes instead of walking all steps twice. `change` may only set numbers, in structs that
/// the caller has read before, because a builder checks no bounds.
template <class Change>
operation_record with_numbers(const operation_record& from, Change change) {
  auto words = kj::heapArray<capnp::word>(from.bytes().size() / sizeof(capnp::word));
  std::ranges::copy(from.bytes(), words.asChars().begin());
  capnp::FlatArrayMessageReader table{words};
  std::vector<capnp::MessageBuilder::SegmentInit> segments;
  for (unsigned id = 0; table.getSegment(id).begin() != nullptr; ++id) {
    auto segment = table.getSegment(id);
    segments.push_back({{words.begin() + (segment.begin() - words.begin()), segment.size()}, segment.size()});
  }
  adopting_builder builder{{segments.data(), segments.size()}};
  change(builder.getRoot<schema::Operation>());
  return operation_record::of(builder);
}

} // namespace

operation_record make_record(const saga& what, const std::string& id, const std::string& location) {
  return operation_record::make([&](schema::Operation::Builder op) {
    fill_common(op, id, location, what.kind, what.description, *what.head, what.resources, what.entity, what.metadata);
    fill_steps(op, what);
  });
}

operation_record make_forecast(const saga& what, const std::string& id, const std::string& location,
                               const snapshot& records) {
  std::vector<error> restrictions;
  for (auto& each : what.commit.conditions) {
    auto found = records.get(each.where, each.key);
    if (found.has_value() != each.value.has_value() || (found && *found != *each.value))
      restrictions.push_back({fault::precondition, "The resource was changed by another request"});
  }
  return operation_record::make([&](schema::Operation::Builder op) {
    fill_common(op, id, location, what.kind, what.description, *what.head, what.resources, what.entity, what.metadata);
    fill_steps(op, what);
    op.setState(schema::Operation::State::PENDING);
    for (auto step : op.getSteps())
      if (auto* kind = find_step_kind(view(step.getKind().asReader())); kind && !step.getAfter())
        step.setUndo(std::string{kind->undo});
    auto plan = op.initPlan();
    fill(plan.initAtRestart(static_cast<unsigned>(what.at_restart.size())), what.at_restart);
    auto list = plan.initRestrictions(static_cast<unsigned>(restrictions.size()));
    for (unsigned i = 0; i < restrictions.size(); ++i) fill(list[i], restrictions[i]);
  });
}

operation_record make_record(const begin_live& what, const std::string& id, const std::string& location) {
  return operation_record::make([&](schema::Operation::Builder op) {
    fill_common(op, id, location, what.kind, what.description, *what.head, what.resources, what.entity, what.metadata);
    op.setClass(what.type);
    auto* job = find_job_kind(what.kind);
    op.setCancelEffect(job ? job->cancel_effect : what.owner ? schema::CancelEffect::NOW : schema::CancelEffect::NO);
    op.setMayCancel(op.getCancelEffect() != schema::CancelEffect::NO);
  });
}

operation_record in_state(const operation_record& from, schema::Operation::State state, const error* why) {
  return changed(from, [&](schema::Operation::Builder op) {
    op.setState(state);
    op.setUpdatedAt(now_ns());
    if (state != schema::Operation::State::RUNNING) {
      op.setMayCancel(false);
      op.setCancelEffect(schema::CancelEffect::NO);
    }
    if (is_over(state)) op.disownProgress();
    if (state == schema::Operation::State::SUCCEEDED) { // an earlier try may have failed behind the commit
      op.setErr("");
      op.disownError();
    }
    if (!why) return;
    op.setErr(why->message);
    fill(op.initError(), *why);
  });
}

operation_record with_cancel(const operation_record& from, schema::CancelEffect effect, bool cancelling) {
  auto has_effect = [&](auto op) {
    return op.getCancelEffect() == effect && op.getMayCancel() == (effect != schema::CancelEffect::NO);
  };
  if (from.read(has_effect) && !cancelling) return from;
  return with_numbers(from, [&](schema::Operation::Builder op) {
    op.setMayCancel(effect != schema::CancelEffect::NO);
    op.setCancelEffect(effect);
    if (!cancelling) return;
    op.setState(schema::Operation::State::CANCELLING);
    op.setUpdatedAt(now_ns());
  });
}

operation_record with_step(const operation_record& from, size_t step, schema::Step::State state,
                           const std::string& problem) {
  const auto index = static_cast<unsigned>(step);
  const bool keeps_problem = from.read([&](auto op) { return view(op.getSteps()[index].getProblem()) == problem; });
  auto change = [&](schema::Operation::Builder op) {
    auto row = op.getSteps()[index];
    row.setState(state);
    if (!keeps_problem) row.setProblem(problem);
    if (state == schema::Step::State::RUNNING) {
      row.setAttempts(static_cast<uint16_t>(row.getAttempts() + 1));
      row.setStartedAt(now_ns());
    } else {
      row.setEndedAt(now_ns());
    }
  };
  return keeps_problem ? with_numbers(from, change) : changed(from, change);
}

operation_record with_progress_text(const operation_record& record, const operation_progress& progress) {
  return with_metadata(record, {{progress->getKey(), dump_json(nlohmann::json(text(progress->getText())))}});
}

operation_record with_progress(const operation_record& from, size_t step, const operation_progress& progress) {
  return changed(from, [&](schema::Operation::Builder op) {
    if (step >= op.getSteps().size() || progress->getUnit().size() == 0) return;
    auto row = op.getSteps()[static_cast<unsigned>(step)];
    row.setUnit(progress->getUnit());
    row.setDone(progress->getDone());
    row.setTotal(progress->getTotal());
    auto took = now_ns() - row.getStartedAt();
    if (took > 0)
      row.setRate(static_cast<uint64_t>(static_cast<double>(progress->getDone()) * 1e9 / static_cast<double>(took)));
  });
}

operation_record with_metadata(const operation_record& from, const config_map& keys) {
  if (keys.empty()) return from;
  return changed(from, [&](schema::Operation::Builder op) {
    auto object = parse_json(op.getMetadata().size() ? op.getMetadata().cStr() : "{}");
    for (auto& [key, value] : keys) {
      if (is_progress(key)) forget_progress(object);
      object[key] = parse_json(value);
    }
    op.setMetadata(dump_json(object));
    op.setUpdatedAt(now_ns());
  });
}

std::string id_of(const operation_record& record) {
  return record.read([](schema::Operation::Reader op) { return text(op.getId()); });
}

schema::Operation::State state_of(const operation_record& record) {
  return record.read([](schema::Operation::Reader op) { return op.getState(); });
}

bool is_over(schema::Operation::State state) {
  using states = schema::Operation::State;
  return state != states::PENDING && state != states::RUNNING && state != states::CANCELLING;
}

std::vector<saga_step> steps_of(const operation_record& record, bool after_commit) {
  return record.read([&](schema::Operation::Reader op) {
    std::vector<saga_step> out;
    for (auto step : op.getSteps())
      if (step.getAfter() == after_commit) out.push_back({text(step.getKind()), to_map(step.getArgs())});
    return out;
  });
}

void add_writes(batch& into, const operation_record& record, std::string_view journal) {
  auto id = id_of(record);
  into.writes.push_back(put(table::operations, id, record));
  into.writes.push_back(
      {table::journal, id, journal.empty() ? std::nullopt : std::optional<std::string>{std::string{journal}}});
}

batch result_batch(const operation_record& ended, std::string_view journal) {
  batch last;
  add_writes(last, ended, journal);
  last.events.push_back(operation_event(ended));
  return last;
}

namespace {

// The last group of a member's ids is this and six hexadecimal digits. No random id is likely to look so.
constexpr std::string_view member_mark = "-c1c1c1";
constexpr size_t member_mark_at = 23;
constexpr std::string_view running_elsewhere = "cluster/running/"; // in table::meta, before their ids

void add_to_history(batch& into, schema::Operation::Reader op) {
  auto id = text(op.getId());
  if (op.getEntity().size())
    into.writes.push_back({table::operation_entities, entity_prefix(view(op.getEntity())) + id, ""});
  if (op.getParent().size())
    into.writes.push_back({table::operation_entities, entity_prefix(children_of(view(op.getParent()))) + id, ""});
}

} // namespace

std::string make_operation_id(uint32_t member) {
  auto id = make_uuid_v7();
  if (member == 0) return id;
  return std::format("{}{}{:06x}", id.substr(0, member_mark_at), member_mark, member);
}

uint32_t member_in_id(std::string_view id) {
  if (!is_uuid(id) || !id.substr(member_mark_at).starts_with(member_mark)) return 0;
  return static_cast<uint32_t>(std::stoul(std::string{id.substr(member_mark_at + member_mark.size())}, nullptr, 16));
}

void add_copy(batch& into, const operation_record& record) {
  auto id = id_of(record);
  into.writes.push_back(put(table::operations, id, record));
  auto runs = is_over(state_of(record)) ? std::nullopt : std::optional{std::string{}};
  into.writes.push_back({table::meta, std::string{running_elsewhere} + id, runs});
  record.read([&](schema::Operation::Reader op) {
    add_to_history(into, op);
    if (!op.hasRequestDigest()) return;
    into.writes.push_back({table::operation_requests,
                           request_key(op.getOwner(), view(op.getProject()), view(op.getRequestId())),
                           text(op.getRequestDigest()) + ' ' + id});
  });
}

std::vector<operation_record> advancing_operations(const snapshot& records) {
  std::vector<operation_record> out;
  records.scan(table::journal, "", [&](std::string_view id, std::string_view phase) {
    if (phase == journal_undoing) return true;
    if (auto record = load<schema::Operation>(records, table::operations, id)) out.push_back(*record);
    return true;
  });
  return out;
}

std::vector<std::string> running_operations(const snapshot& records) {
  auto out = keys_of(records, table::journal);
  for (auto& key : keys_of(records, table::meta, running_elsewhere))
    if (auto id = key.substr(running_elsewhere.size()); find_member(records, member_in_id(id))) out.push_back(id);
  return out;
}

void add_index(batch& into, const operation_record& record, const std::string& digest) {
  record.read([&](schema::Operation::Reader op) {
    auto id = text(op.getId());
    add_to_history(into, op);
    if (op.getRequestId().size() == 0) return;
    auto key = request_key(op.getOwner(), view(op.getProject()), view(op.getRequestId()));
    into.conditions.push_back(absent(table::operation_requests, key));
    into.writes.push_back({table::operation_requests, key, digest + ' ' + id});
  });
}

void add_removal(batch& into, const operation_record& record) {
  record.read([&](schema::Operation::Reader op) {
    auto id = text(op.getId());
    into.writes.push_back(erase(table::operations, id));
    if (!is_over(op.getState())) into.writes.push_back(erase(table::meta, std::string{running_elsewhere} + id));
    if (op.getEntity().size())
      into.writes.push_back(erase(table::operation_entities, entity_prefix(view(op.getEntity())) + id));
    if (op.getParent().size())
      into.writes.push_back(erase(table::operation_entities, entity_prefix(children_of(view(op.getParent()))) + id));
    if (op.getRequestId().size())
      into.writes.push_back(
          erase(table::operation_requests, request_key(op.getOwner(), view(op.getProject()), view(op.getRequestId()))));
  });
}

std::string entity_prefix(std::string_view entity) { return std::string{entity} + '\0'; }

std::string children_of(std::string_view operation) { return "operation/" + std::string{operation}; }

std::string request_key(const header& head) {
  return message<schema::Principal>::make([&](auto who) { fill(who, head.who); }).read([&](auto who) {
    return request_key(who, head.project, head.request_id);
  });
}

request_row read_request_row(std::string_view value) {
  auto space = std::min(value.find(' '), value.size());
  return {std::string{value.substr(0, space)}, std::string{value.substr(std::min(space + 1, value.size()))}};
}

std::string first_id_of(int64_t ns) {
  auto ms = static_cast<uint64_t>(ns / 1'000'000);
  return std::format("{:08x}-{:04x}", static_cast<uint32_t>(ms >> 16), ms & 0xffff);
}

void set_entity_url(saga& plan, std::string url, const std::string& below) {
  url.insert(std::min(url.find('?'), url.size()), below);
  plan.metadata = dump_json(nlohmann::json{{"entity_url", shown_url(url)}});
}

} // namespace troupe

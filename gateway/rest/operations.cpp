#include "actors/operations/operation_view.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "actors/records/members.hpp"
#include "actors/records/records.hpp"
#include "gateway/rest/request.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/streams/live_streams.hpp"
#include "gateway/views/json_lists.hpp"
#include "messages/json_text.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr size_t list_max = 100'000;        // operations in one answer
constexpr int64_t shown_ns = 5'000'000'000; // how long a list still shows what has ended, as LXD's does

// The operations that were asked for, by status word: LXD's form of the list.
class operation_list {
public:
  operation_list(const rest_request& from, const snapshot& records)
      : from_{from}, records_{records}, access_{from.head->who, records}, all_{is_true(
                                                                              from.http->parameter("all-projects"))} {}

  void add(std::string_view bytes) {
    auto record = operation_record::from_bytes(bytes);
    record.read([&](schema::Operation::Reader op) {
      bool of_server = op.getProject().size() == 0 && from_.head->who.level == trust::full;
      if (!all_ && view(op.getProject()) != from_.head->project && !of_server) return;
      if (!access_.may_view(op)) return;
      auto& list = by_status_[lower(status_of(op.getState()).word)];
      if (from_.recursion() == 2)
        list.next() += detailed_operation_json(shown_operation(from_.head->who, record), records_);
      else if (from_.recursion() == 1)
        list.next() += operation_json(record);
      else
        list.url("/1.0/operations/", view(op.getId()));
      ++count_;
    });
  }
  size_t count() const { return count_; }
  std::string take() {
    std::string out = "{";
    for (auto& [status, list] : by_status_) {
      write_json_name(out, status);
      out += std::move(list).take();
    }
    return out + "}";
  }

private:
  const rest_request& from_;
  const snapshot& records_;
  operation_access access_;
  const bool all_; // of all projects
  std::map<std::string, json_list> by_status_;
  size_t count_ = 0;
};

bool ended_long_ago(std::string_view bytes, int64_t now) {
  auto ended = operation_record::from_bytes(bytes).read([](auto op) { return op.getUpdatedAt(); });
  return now - ended >= shown_ns;
}

// The end of a removed member's operation never arrives.
bool is_abandoned(const snapshot& records, std::string_view id, std::string_view bytes) {
  const auto member = member_in_id(id);
  return member != 0 && !is_over(state_of(operation_record::from_bytes(bytes))) && !find_member(records, member);
}

// Keys are UUIDv7, so the newest come last; only what runs or has just ended is looked at.
void list_present(operation_list& list, const snapshot& records) {
  auto now = now_ns();
  std::map<std::string, bool, std::less<>> running;
  for (auto& id : running_operations(records)) {
    running.emplace(id, true);
    if (auto bytes = records.get(table::operations, id)) list.add(*bytes);
  }
  records.scan_from(table::operations, first_id_of(now - 3'600'000'000'000),
                    [&](std::string_view id, std::string_view bytes) {
                      if (!running.contains(id) && !ended_long_ago(bytes, now) && !is_abandoned(records, id, bytes))
                        list.add(bytes);
                      return true;
                    });
}

// An entity's operations are found by their index, however many others there are.
void list_of_entity(operation_list& list, const snapshot& records, std::string_view entity, bool all) {
  auto now = now_ns();
  for (auto& id : operations_of(records, entity)) {
    auto bytes = records.get(table::operations, id);
    if (bytes && (all || records.get(table::journal, id) || !is_over(state_of(operation_record::from_bytes(*bytes))) ||
                  !ended_long_ago(*bytes, now)))
      list.add(*bytes);
  }
}

outcome<size_t> limit_of(const rest_request& from) {
  auto given = std::string{from.http->parameter("limit")};
  if (given.empty()) return list_max;
  char* end = nullptr;
  auto limit = std::strtoull(given.c_str(), &end, 10);
  if (*end || limit == 0 || limit > list_max)
    return fail(fault::invalid, "\"limit\" must be a whole number from 1 to " + std::to_string(list_max));
  return limit;
}

outcome<std::string> list_operations(const rest_request& from) {
  auto limit = limit_of(from);
  if (!limit) return tl::unexpected{limit.error()};
  auto records = from.with().db.read();
  operation_list list{from, records};
  bool all = is_true(from.http->parameter("all"));
  if (auto entity = from.http->parameter("entity"); !entity.empty())
    list_of_entity(list, records, entity, all);
  else if (all)
    records.scan_from(table::operations, from.http->parameter("after"),
                      [&](std::string_view id, std::string_view bytes) {
                        if (id != from.http->parameter("after")) list.add(bytes);
                        return list.count() < *limit;
                      });
  else
    list_present(list, records);
  return list.take();
}

std::string shown(const rest_request& from, const operation_record& record) {
  return from.recursion() > 0 ? detailed_operation_json(shown_operation(from.head->who, record), from.with().db.read())
                              : operation_json(record);
}

outcome<void> check_operation_access(const rest_request& from, const outcome<operation_record>& record,
                                     bool to_cancel) {
  auto records = from.with().db.read();
  operation_access access{from.head->who, records};
  if (!record || !record->read([&](auto op) { return access.may_view(op); }))
    return fail(fault::not_found, "Operation not found");
  if (to_cancel && !record->read([&](auto op) { return access.may_cancel(op); }))
    return fail(fault::forbidden, "not authorized");
  return {};
}

// Whoever may see everything need not be asked about. For the others, what they may not see is not there.
void if_visible(const rest_request& from, std::function<void()> then, bool to_cancel = false) {
  if (from.head->who.level == trust::full) return then();
  ask<operation_record>(
      from, role::operations,
      [from, then = std::move(then), to_cancel](const outcome<operation_record>& record) {
        if (auto allowed = check_operation_access(from, record, to_cancel); !allowed)
          return reply_error(from, allowed.error());
        then();
      },
      find_operation{from.parameter(0)});
}

void show_operation(const rest_request& from);
void cancel_operation_(const rest_request& from);
void await_end(const rest_request& from);

} // namespace

void get_operations(const rest_request& from) {
  // The list does not fail with the actor: what the database has is still worth showing.
  auto list = [from](const outcome<void>&) {
    reply_from_blocking_thread(from, [from] { return list_operations(from); });
  };
  ask<void>(from, role::operations, list, await_listed{});
}

void get_operation(const rest_request& from) {
  if_visible(from, [from] { show_operation(from); });
}
void delete_operation(const rest_request& from) {
  if_visible(
      from, [from] { cancel_operation_(from); }, true);
}
void wait_operation(const rest_request& from) {
  if_visible(from, [from] { await_end(from); });
}

namespace {

// lxd-migrate reads the secrets of its push from the operation again. They only allow sending the new instance.
void show_running(const rest_request& from, const operation_record& live) {
  if (live.read([](auto op) { return view(op.getKind()) != "instance.create"; }))
    return reply_sync(from, shown(from, live));
  auto with_secrets = [from, text = shown(from, live)](const live_streams::secret_map& secrets) {
    if (secrets.empty()) return reply_sync(from, text);
    auto operation = parse_json(text);
    for (auto& [stream, secret] : secrets) operation["metadata"][stream] = secret;
    reply_sync(from, dump_json(operation));
  };
  from.context.streams.unused_secrets(from.parameter(0), from.head->who.username, with_secrets);
}

// What runs is asked of its actor, which knows more than the store.
void show_operation(const rest_request& from) {
  auto record = load<schema::Operation>(from.with().db.read(), table::operations, from.parameter(0));
  if (record && is_over(state_of(*record))) return reply_sync(from, shown(from, *record));
  ask<operation_record>(
      from, role::operations,
      [from](const outcome<operation_record>& live) {
        if (live)
          show_running(from, *live);
        else
          reply_error(from, live.error());
      },
      find_operation{from.parameter(0)});
}

void cancel_operation_(const rest_request& from) {
  ask<void>(
      from, role::operations,
      [from](const outcome<void>& done) {
        if (done)
          reply_sync(from, "{}");
        else
          reply_error(from, done.error());
      },
      cancel_operation{from.parameter(0), from.head});
}

// The door's actor may fail while it waits; the timer alone would then answer, at the end of its time.
struct asked {
  rest_request from;
  bool answered = false;
  asked(const rest_request& one) : from{one} {}
  asked(const asked&) = delete;
  ~asked() {
    if (!answered) reply_error(from, {fault::busy, "This component of the server is being restarted; try again"});
  }
};

void await_end(const rest_request& from) {
  // Most changes are over before anybody waits for them; then no actor has to be asked.
  auto stored = load<schema::Operation>(from.with().db.read(), table::operations, from.parameter(0));
  if (stored && is_over(state_of(*stored)) && state_of(*stored) != schema::Operation::State::UNKNOWN)
    return reply_sync(from, shown(from, *stored));
  auto& streams = from.context.streams;
  auto seconds = std::strtoll(std::string{from.http->parameter("timeout")}.c_str(), nullptr, 10);
  bool bounded = !from.http->parameter("timeout").empty() && seconds >= 0;
  uint64_t timer = 0;
  if (bounded)
    timer = streams.after(std::chrono::seconds{std::min<long long>(seconds, 7LL * 86400)},
                          [from] { show_operation(from); });
  ask<operation_record>(
      from, role::operations,
      [from, timer, &streams, asked = std::make_shared<asked>(from)](const outcome<operation_record>& record) {
        asked->answered = true;
        if (timer) streams.cancel(timer);
        if (record)
          reply_sync(from, shown(from, *record));
        else
          reply_error(from, record.error());
      },
      await_operation{from.parameter(0)});
}

} // namespace

void operation_websocket(const rest_request& from) {
  if (!from.http->wants_websocket) return reply_error(from, {fault::invalid, "This endpoint requires a websocket"});
  from.context.streams.connect(from.answer, from.parameter(0), std::string{from.http->parameter("secret")});
}

} // namespace troupe

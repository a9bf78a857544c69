#include "actors/events/durable_scope.hpp"
#include "actors/events/event_history.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "actors/records/project_shares.hpp"
#include "gateway/rest/cluster/position_parameter.hpp"
#include "gateway/rest/event_session.hpp"
#include "gateway/rest/request.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/streams/socket_guard.hpp"
#include "gateway/views/event_scope.hpp"
#include "gateway/views/event_types.hpp"
#include "gateway/views/json_lists.hpp"
#include "gateway/views/watch_rows.hpp"
#include "messages/config_key.hpp"
#include "messages/event_catalog.hpp"
#include "messages/json_text.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"
#include "runtime/keyed_work.hpp"

#include <algorithm>
#include <charconv>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr std::string_view level_names[] = {"debug", "info", "warning", "error"};
constexpr uint64_t history_shown = 100, history_max = 10'000;

// What stock clients do not send: with any of these, frames carry cursors.
constexpr std::string_view own_parameters[] = {"since",     "filter",    "snapshot", "durable", "cursors", "level",
                                               "operation", "principal", "position", "changes", "watch"};

std::string parameter(const rest_request& from, std::string_view name) {
  return std::string{from.http->parameter(name)};
}

std::vector<std::string> words_of_list(const std::string& list) {
  std::vector<std::string> out;
  for (size_t at = 0; !list.empty() && at <= list.size();) {
    auto comma = std::min(list.find(',', at), list.size());
    out.push_back(list.substr(at, comma - at));
    at = comma + 1;
  }
  return out;
}

// The project is a subject's first part; what belongs to the server reaches everybody.
outcome<std::vector<std::string>> subjects_of(const rest_request& from, bool durable) {
  bool all = is_true(from.http->parameter("all-projects"));
  auto project = parameter(from, "project");
  if (all && !project.empty()) return fail(fault::invalid, "\"all-projects\" excludes \"project\"");
  auto subjects = words_of_list(parameter(from, "filter"));
  if (durable && !all && !uses_full_durable_names(from.head->who))
    return subjects; // the subscription is that project's
  if ((durable || !subjects.empty()) && (all || !project.empty()))
    return fail(fault::invalid, "\"filter\" and \"durable\" exclude \"project\": it is the first part of a subject");
  if (all) return all_subjects_of(from.head->who, from.with().db.read());
  if (durable || !subjects.empty()) return subjects;
  return usual_subjects(from.head->who, from.head->project);
}

// For subjects that the caller may follow.
outcome<event_filter> filter_within(const rest_request& from, std::vector<std::string> subjects) {
  event_filter out{std::move(subjects), words_of_list(parameter(from, "type"))};
  out.operation = parameter(from, "operation");
  out.principal = parameter(from, "principal");
  auto level = parameter(from, "level");
  auto at = std::find(std::begin(level_names), std::end(level_names), level.empty() ? "debug" : level);
  if (at == std::end(level_names)) return fail(fault::invalid, "\"level\" must be debug, info, warning or error");
  out.least_level = static_cast<schema::Event::Level>(at - std::begin(level_names));
  return out;
}

outcome<event_filter> filter_of(const rest_request& from, bool durable) {
  auto subjects = subjects_of(from, durable);
  if (!subjects) return tl::unexpected{subjects.error()};
  if (auto good = judge_event_scope(from.head->who, durable, *subjects); !good) return tl::unexpected{good.error()};
  TRY(check_subjects_active(from.head->who, from.with().db.read(), *subjects));
  return filter_within(from, std::move(*subjects));
}

outcome<uint64_t> number_of(const rest_request& from, std::string_view name, uint64_t fallback) {
  auto text = from.http->parameter(name);
  if (text.empty()) return fallback;
  uint64_t value = 0;
  auto [end, problem] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (problem != std::errc{} || end != text.data() + text.size())
    return fail(fault::invalid, "\"" + std::string{name} + "\" must be a whole number");
  return value;
}

outcome<worker_options> worker_options_of(const rest_request& from) {
  worker_options out;
  out.prefetch = std::min<uint64_t>(TRY(number_of(from, "prefetch", out.prefetch)), UINT32_MAX);
  if (auto seconds = parameter(from, "ack_timeout"); !seconds.empty())
    out.ack_timeout_ms = TRY(milliseconds_of(try_parse_json(seconds), "ack_timeout"));
  return out;
}

outcome<open_subscription> subscription_of(const rest_request& from) {
  auto filter = filter_of(from, !from.http->parameter("durable").empty());
  if (!filter) return tl::unexpected{filter.error()};
  open_subscription out;
  out.head = from.head;
  out.filter = std::move(*filter);
  out.snapshot = is_true(from.http->parameter("snapshot"));
  out.durable = parameter(from, "durable");
  out.watch = is_true(from.http->parameter("watch"));
  out.render = watch_rows(from.with());
  if (is_true(from.http->parameter("worker"))) out.worker = TRY(worker_options_of(from));
  out.portable = from.http->parameter("cursors") == "portable";
  auto since = parameter(from, "since");
  if (since == "beginning") out.start = start_at::beginning;
  if (since.empty() || since == "beginning") return out;
  auto cursor = parse_event_cursor(since);
  if (!cursor) return tl::unexpected{cursor.error()};
  out.start = start_at::cursor;
  out.from = std::move(*cursor);
  return out;
}

std::string durable_json(const durable_facts& facts) {
  auto& filter = facts.filter;
  return dump_json(
      nlohmann::json{{"name", facts.name},
                     {"filter",
                      {{"subjects", filter.subjects},
                       {"types", filter.types},
                       {"level", level_names[static_cast<size_t>(filter.least_level) % std::size(level_names)]},
                       {"operation", filter.operation},
                       {"principal", filter.principal}}},
                     {"acknowledged", to_string(facts.acknowledged)},
                     {"created_at", to_rfc3339(facts.created_at)},
                     {"acknowledged_at", to_rfc3339(facts.acknowledged_at)},
                     {"owner", facts.owner},
                     {"connected", facts.connected},
                     {"location", facts.location},
                     {"workers", facts.workers},
                     {"unacknowledged", facts.unacknowledged},
                     {"lag", facts.lag}});
}

outcome<std::string> entity_of(const rest_request& from) {
  auto entity = from.http->parameter("entity");
  auto first = entity.find('/');
  auto second = first == entity.npos ? first : entity.find('/', first + 1);
  if (second == entity.npos || second + 1 == entity.size() || entity.size() > 500)
    return fail(fault::invalid, "\"entity\" must be KIND/PROJECT/NAME, like instance/default/c1");
  auto project = entity.substr(first + 1, second - first - 1);
  if (!may_follow(from.head->who, project)) return fail(fault::not_found, "Project not found");
  if (is_tenant(from.head->who)) TRY(check_not_suspended(from.with().db.read(), project));
  return history_prefix(entity.substr(0, first), project, entity.substr(second + 1));
}

outcome<void> read_page(const rest_request& from, history_query& into) {
  auto limit = number_of(from, "limit", history_shown);
  auto before = number_of(from, "before", 0), after = number_of(from, "after", 0);
  for (auto* each : {&limit, &before, &after})
    if (!*each) return tl::unexpected{each->error()};
  if (*limit == 0 || *limit > history_max) return fail(fault::invalid, "\"limit\" must be between 1 and 10000");
  into.count_max = *limit;
  into.before = *before;
  if (!from.http->parameter("after").empty()) into.after = *after;
  if (from.http->parameter("until").empty()) return {};
  auto until = from_rfc3339(from.http->parameter("until"));
  if (!until) return fail(fault::invalid, "\"until\": " + until.error().message);
  into.until = *until;
  return {};
}

outcome<history_query> history_query_of(const rest_request& from) {
  bool of_one = from.http->query.count("entity") > 0;
  auto entity = of_one ? entity_of(from) : std::string{};
  if (!entity) return tl::unexpected{entity.error()};
  auto wanted = (of_one ? filter_within(from, {}) : filter_of(from, false)).and_then(event_matcher::parse);
  if (!wanted) return tl::unexpected{wanted.error()};
  history_query out{wanted->for_reader(from.head->who, from.with().db), std::move(*entity)};
  if (from.http->query.contains("id")) {
    if (of_one || !is_uuid(parameter(from, "id")))
      return fail(fault::invalid, R"("id" must be a UUID, and excludes "entity")");
    out.entity = history_prefix(lower(parameter(from, "id")));
  }
  if (auto good = read_page(from, out); !good) return tl::unexpected{good.error()};
  return out;
}

std::string history_json(const store& db, const principal& who, const std::deque<message<schema::Event>>& events) {
  json_list list;
  for (auto& event : events)
    event.read([&](schema::Event::Reader e) {
      list.next() += event_json(e, to_string({e.getEpoch(), text(e.getMember()), e.getSeq()}),
                                e.hasChanges() && may_see_changes(db, who, e));
    });
  return std::move(list).take();
}

// Each portion queues anew, among those of the same caller: who searches much holds up himself only.
void search_history(const rest_request& from, const std::shared_ptr<history_search>& search) {
  auto portion = [from, search] {
    if (from.answer.gone()) return;
    if (search->go_on(from.with().db.read())) return search_history(from, search);
    reply_sync(from, history_json(from.with().db, from.head->who, search->found()));
  };
  if (!from.with().blocking.submit(keyed_work{"history for " + from.head->who.username, portion}))
    reply_error(from, {fault::busy, "The server is overloaded; try again"});
}

void open_events(const rest_request& from, open_subscription request, std::optional<std::string> position = {}) {
  bool own = std::any_of(std::begin(own_parameters), std::end(own_parameters),
                         [&](auto name) { return from.http->query.count(name) > 0; });
  auto session = std::make_shared<event_session>(own ? event_session::dialect::cursors : event_session::dialect::lxd,
                                                 std::move(position));
  if (is_true(from.http->parameter("changes")))
    session->show_changes_if(std::bind_front(may_see_changes, std::cref(from.with().db), from.head->who));
  session->report(filter_warnings(request));
  bool is_worker = request.worker.has_value();
  request.deliver = [session](const delivery& what) { session->deliver(what); };
  request.ended = [session](const error& why) { session->ended(why); };
  ask<subscription_ptr>(
      from, role::events,
      [from, session, is_worker](const outcome<subscription_ptr>& events) {
        if (!events && is_worker && events.error().code == fault::busy) // 409 would mean another filter
          return reply_error(from, {fault::unavailable, events.error().message});
        if (!events) return reply_error(from, events.error());
        from.answer.accept_websocket([from, session, events = *events](std::shared_ptr<websocket> socket) {
          if (from.head->who.protocol == "oidc" || (from.head->who.protocol == "unix" && is_tenant(from.head->who)))
            close_with_rights(from.context.streams, from.head->who.username, socket);
          session->begin(std::move(socket), events,
                         is_tenant(from.head->who) ? event_session::tenant_window : event_session::usual_window);
        });
      },
      request);
}

void open_at_position(const rest_request& from, open_subscription request) {
  auto counts = read_position_parameter(from.with().db.read(), parameter(from, "position"));
  if (!counts) return reply_error(from, counts.error());
  request.start = start_at::cursor;
  request.from.position = to_string(cluster_position{"", 0, *counts});
  open_events(from, std::move(request), position_parameter(*counts));
}

} // namespace

void events_websocket(const rest_request& from) {
  auto request = subscription_of(from);
  if (!request) return reply_error(from, request.error());
  if (!from.http->wants_websocket)
    return reply_error(from, {fault::invalid, "The events endpoint requires a websocket"});
  if (parameter(from, "position").empty()) return open_events(from, std::move(*request));
  if (request->start != start_at::now || request->snapshot || request->watch || !request->durable.empty())
    return reply_error(from, {fault::invalid, R"("position" excludes "since", "snapshot" and "durable")"});
  open_at_position(from, std::move(*request));
}

void get_event_history(const rest_request& from) {
  auto query = history_query_of(from);
  if (!query) return reply_error(from, query.error());
  from.answer.before_sending(
      [all = unmatchable_subjects(words_of_list(parameter(from, "filter")))](http_response& response) {
        for (const auto& one : all)
          if (!has_control_characters(one)) response.headers.emplace_back("X-Troupe-Warning", one);
      });
  search_history(from, std::make_shared<history_search>(std::move(*query)));
}

void get_event_types(const rest_request& from) {
  json_list list;
  for (const auto& one : shown_event_types()) list.next() += to_json(one);
  reply_sync(from, std::move(list).take());
}

void get_event_subscriptions(const rest_request& from) {
  ask<durable_list>(
      from, role::events,
      [from](const outcome<durable_list>& found) {
        if (!found) return reply_error(from, found.error());
        json_list list;
        for (auto& one : *found)
          from.recursion() > 0 ? void(list.next() += durable_json(one))
                               : list.url("/1.0/events/subscriptions/", one.name);
        reply_sync(from, std::move(list).take());
      },
      list_durables{from.head});
}

void get_event_subscription(const rest_request& from) {
  ask<durable_facts>(
      from, role::events,
      [from](const outcome<durable_facts>& found) {
        if (!found) return reply_error(from, found.error());
        reply_sync(from, durable_json(*found));
      },
      find_durable{from.parameter(0), from.head});
}

void delete_event_subscription(const rest_request& from) {
  if (from.head->plan || from.head->demands.any())
    return reply_error(from, {fault::unsupported, "This request cannot be planned"});
  ask<void>(
      from, role::events,
      [from](const outcome<void>& done) {
        if (!done) return reply_error(from, done.error());
        reply_sync(from, "{}");
      },
      delete_durable{from.parameter(0), from.head});
}

} // namespace troupe

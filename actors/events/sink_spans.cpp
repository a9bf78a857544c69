#include "actors/events/sink_spans.hpp"

#include "messages/json.hpp"
#include "messages/json_text.hpp"
#include "messages/operation.capnp.h"
#include "messages/time.hpp"
#include "runtime/base/sha256.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

struct span_facts {
  std::string trace, id, parent, name;
  int64_t start = 0, end = 0;
  std::string failure = {};
  config_map attributes = {};
};

std::string span_id_of(const std::string& name) { return sha256_hex(name).substr(0, 16); }

std::string trace_id_of(std::string operation) {
  std::erase(operation, '-');
  return operation;
}

nlohmann::json span_json(const span_facts& it) {
  constexpr int kind_internal = 1, status_error = 2;
  nlohmann::json out{{"traceId", it.trace},
                     {"spanId", it.id},
                     {"name", it.name},
                     {"kind", kind_internal},
                     {"startTimeUnixNano", std::to_string(it.start)},
                     {"endTimeUnixNano", std::to_string(std::max(it.start, it.end))}};
  if (!it.parent.empty()) out["parentSpanId"] = it.parent;
  if (!it.failure.empty()) out["status"] = {{"code", status_error}, {"message", it.failure}};
  for (const auto& [key, value] : it.attributes)
    if (!value.empty()) out["attributes"].push_back({{"key", key}, {"value", {{"stringValue", value}}}});
  return out;
}

span_facts span_of_event(const nlohmann::json& event) {
  const auto& shown = event.at("metadata");
  auto id = shown.value("id", "");
  auto time = [&](const char* name) { return from_rfc3339(shown.value(name, "")).value_or(0); };
  return {trace_id_of(id),
          span_id_of(id),
          "",
          shown.value("description", ""),
          time("created_at"),
          time("updated_at"),
          shown.value("err", ""),
          {{"troupe.operation.id", id},
           {"troupe.operation.status", shown.value("status", "")},
           {"troupe.project", event.value("project", "")},
           {"troupe.member", event.value("location", "")},
           {"enduser.id", shown.value("/requestor/username"_json_pointer, "")},
           {"error.type", shown.value("/failure/code"_json_pointer, "")}}};
}

void place_in_trace(span_facts& span, const snapshot& records, schema::Operation::Reader op) {
  auto ancestors = to_vector(op.getAncestors());
  auto traceparent = text(op.getTraceparent());
  if (!ancestors.empty()) {
    span.trace = trace_id_of(ancestors.back());
    span.parent = span_id_of(ancestors.front());
    if (auto root = load<schema::Operation>(records, table::operations, ancestors.back()))
      traceparent = root->read([](auto r) { return text(r.getTraceparent()); });
  }
  if (traceparent.empty()) return;
  span.trace = traceparent.substr(3, 32);
  if (ancestors.empty()) span.parent = traceparent.substr(36, 16);
}

// The arguments of steps can have secrets.
span_facts span_of_step(const span_facts& whole, schema::Step::Reader step, size_t number) {
  return {whole.trace,
          span_id_of(whole.id + std::to_string(number)),
          whole.id,
          text(step.getKind()),
          step.getStartedAt(),
          step.getEndedAt() != 0 ? step.getEndedAt() : whole.end,
          text(step.getProblem()),
          {{"troupe.step.state", kj::str(step.getState()).cStr()}, {"troupe.step.title", text(step.getTitle())}}};
}

} // namespace

std::string spans_of(const snapshot& records, const sink_record& event) {
  if (!event.type.starts_with("operation.")) {
    auto id = sha256_hex(event.log + event.id);
    return '[' +
           dump_json(
               span_json({id.substr(0, 32), span_id_of(id), "", event.type, from_rfc3339(event.time).value_or(0)})) +
           ']';
  }
  auto whole = span_of_event(parse_json(event.data));
  auto record = load<schema::Operation>(records, table::operations, whole.attributes["troupe.operation.id"]);
  if (!record) {
    whole.attributes["troupe.incomplete"] = "The record of the operation has expired";
    return '[' + dump_json(span_json(whole)) + ']';
  }
  return record->read([&](schema::Operation::Reader op) {
    whole.name = op.getKind();
    whole.attributes["troupe.entity"] = op.getEntity();
    place_in_trace(whole, records, op);
    auto out = nlohmann::json::array({span_json(whole)});
    for (auto step : op.getSteps())
      if (step.getStartedAt() != 0) out.push_back(span_json(span_of_step(whole, step, out.size())));
    return dump_json(out);
  });
}

} // namespace troupe

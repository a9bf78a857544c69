#include "actors/records/lifecycle_event.hpp"

#include "actors/records/caller.hpp"
#include "messages/config_key.hpp"
#include "messages/event_catalog.hpp"
#include "messages/json.hpp"
#include "messages/json_text.hpp"
#include "messages/percent.hpp"
#include "messages/time.hpp"
#include "runtime/log.hpp"

#include <nlohmann/json.hpp>
#include <utility>

namespace troupe {
namespace {

schema::Principal::Protocol protocol_of(std::string_view name) {
  using protocol = schema::Principal::Protocol;
  for (auto each : {protocol::UNIX, protocol::TLS, protocol::OIDC, protocol::CLUSTER, protocol::BEARER})
    if (protocol_name(each) == name) return each;
  return protocol::INTERNAL;
}

// The tests fail on this line of the log.
void check_catalog(std::string_view kind, std::string_view action, const config_map& context) {
  const auto* type = find_event_type(action);
  if (type == nullptr || !has_word(type->kind, kind))
    return log().error("The event catalog lacks {} of {}", action, kind);
  for (const auto& [name, value] : context)
    if (type->type_of(name).empty()) log().error("The event catalog lacks the field {} of {}", name, action);
}

struct state_row {
  schema::Operation::State state;
  status_word shown;
};
constexpr state_row state_rows[] = {
    {schema::Operation::State::PENDING, {"Pending", 105}},
    {schema::Operation::State::RUNNING, {"Running", 103}},
    {schema::Operation::State::CANCELLING, {"Cancelling", 104}},
    {schema::Operation::State::SUCCEEDED, {"Success", 200}},
    {schema::Operation::State::FAILED, {"Failure", 400}},
    {schema::Operation::State::CANCELLED, {"Cancelled", 401}},
    {schema::Operation::State::ROLLED_BACK, {"Failure", 400}},
    {schema::Operation::State::UNKNOWN, {"Failure", 400}},
};

void write_requestor(std::string& out, schema::Principal::Reader who) {
  write_json_name(out, "requestor");
  out += '{';
  write_json_name(out, "username");
  write_json_string(out, view(who.getUsername()));
  write_json_name(out, "protocol");
  write_json_string(out, protocol_name(who.getProtocol()));
  write_json_name(out, "address");
  write_json_string(out, view(who.getAddress()));
  out += '}';
}

void write_changes(std::string& out, capnp::List<schema::FieldChange>::Reader changes) {
  write_json_name(out, "changes");
  for (char before = '['; auto one : changes) write_json(out += std::exchange(before, ','), one);
  out += ']';
}

// The erasure of a value from the history can leave text in place of JSON.
void write_context(std::string& out, schema::Event::Reader event) {
  const auto* type = find_event_type(view(event.getAction()));
  bool has_json = type != nullptr && type->context.find(':') != std::string_view::npos;
  write_json_name(out, "context");
  out += '{';
  for (auto entry : event.getContext()) {
    auto value = view(entry.getValue());
    write_json_name(out, view(entry.getKey()));
    if (has_json && has_word("integer list", type->type_of(view(entry.getKey()))) &&
        !try_parse_json(value).is_discarded())
      out += value;
    else
      write_json_string(out, value);
  }
  out += '}';
}

void write_lifecycle(std::string& out, schema::Event::Reader event, bool with_changes) {
  out += '{';
  write_json_name(out, "action");
  write_json_string(out, view(event.getAction()));
  write_json_name(out, "source");
  write_json_string(out, shown_url(view(event.getSource())));
  if (event.getContext().size() > 0) write_context(out, event);
  if (event.hasRequestor()) write_requestor(out, event.getRequestor());
  if (with_changes && event.getChanges().size() > 0) write_changes(out, event.getChanges());
  out += '}';
}

void write_resource_id(std::string& out, schema::Event::Reader event) {
  write_json_name(out, "resource_id");
  write_json_string(out, view(event.getResourceId()));
  write_json_name(out, "resource_version");
  out += std::to_string(event.getResourceVersion());
  if (event.getParentId().size() == 0) return;
  write_json_name(out, "parent_id");
  write_json_string(out, view(event.getParentId()));
}

// An operation that a restart has interrupted has the code `cancelled`, but not that state.
void write_failure(std::string& out, schema::Operation::Reader op) {
  auto code = static_cast<fault>(op.getError().getCode());
  bool is_retryable = code == fault::busy || code == fault::unavailable || code == fault::timed_out ||
                      (code == fault::cancelled && op.getState() != schema::Operation::State::CANCELLED);
  write_json_name(out, "failure");
  out.append(R"({"code":")")
      .append(to_string(code))
      .append(R"(","retryable":)")
      .append(is_retryable ? "true}" : "false}");
}

constexpr std::string_view type_names[] = {"lifecycle", "operation", "logging", "security"};

} // namespace

void fill(schema::Principal::Builder into, const principal& from) {
  into.setUsername(from.username);
  into.setProtocol(protocol_of(from.protocol));
  into.setAddress(from.address);
  into.setUid(from.uid);
}

message<schema::Event> lifecycle_event(const header& head, std::string_view kind, std::string_view entity,
                                       std::string_view action, std::string_view source, const config_map& context) {
  check_catalog(kind, action, context);
  return message<schema::Event>::make([&](schema::Event::Builder event) {
    event.setType(schema::Event::Type::LIFECYCLE);
    event.setProject(head.project);
    event.setKind(std::string{kind});
    event.setEntity(std::string{entity});
    event.setAction(std::string{action});
    bool plain =
        head.project.empty() || head.project == "default" || source.find("?project=") != std::string_view::npos;
    event.setSource(std::string{source} + (plain ? "" : "?project=" + head.project));
    fill(event.initContext(static_cast<unsigned>(context.size())), context);
    if (head.who.protocol != "internal") fill(event.initRequestor(), head.who);
  });
}

message<schema::Event> restart_event(const std::string& actor, const std::string& why) {
  header nobody;
  nobody.project.clear();
  return lifecycle_event(nobody, "actor", actor, "actor-restarted", "/1.0", {{"reason", why}});
}

message<schema::Event> operation_event(const message<schema::Operation>& record) {
  auto shown = operation_json(record);
  return record.read([&](schema::Operation::Reader op) {
    return message<schema::Event>::make([&](schema::Event::Builder event) {
      event.setType(schema::Event::Type::OPERATION);
      event.setProject(op.getProject());
      event.setKind("operation");
      event.setEntity(op.getId());
      event.setAction(std::string{status_of(op.getState()).word});
      event.setSource("/1.0/operations/" + text(op.getId()));
      event.setMetadata(shown);
    });
  });
}

std::string operation_json(const message<schema::Operation>& record) {
  std::string out = "{";
  record.read([&](schema::Operation::Reader op) {
    write_json_fields(out, op);
    auto shown = status_of(op.getState());
    write_json_name(out, "status");
    write_json_string(out, shown.word);
    write_json_name(out, "status_code");
    out += std::to_string(shown.code);
    if (op.hasOwner() && op.getOwner().getProtocol() != schema::Principal::Protocol::INTERNAL)
      write_requestor(out, op.getOwner());
    if (op.hasProgress()) {
      write_json_name(out, "progress");
      write_json(out, op.getProgress());
    }
    if (op.hasError()) write_failure(out, op);
    if (op.getState() != schema::Operation::State::UNKNOWN) return;
    write_json_name(out, "state"); // our own: neither completed nor undone
    write_json_string(out, "unknown");
  });
  out += '}';
  return out;
}

status_word status_of(schema::Operation::State state) {
  for (auto& row : state_rows)
    if (row.state == state) return row.shown;
  return {"Failure", 400};
}

std::string_view type_name(schema::Event::Type type) { return type_names[static_cast<size_t>(type)]; }

std::string event_json(schema::Event::Reader event, std::string_view cursor, bool with_changes) {
  std::string out = "{";
  write_json_name(out, "type");
  write_json_string(out, type_name(event.getType()));
  write_json_name(out, "timestamp");
  write_json_string(out, to_rfc3339(event.getTime()));
  write_json_name(out, "metadata");
  if (event.getType() == schema::Event::Type::LIFECYCLE)
    write_lifecycle(out, event, with_changes);
  else
    out += view(event.getMetadata());
  write_json_name(out, "location");
  write_json_string(out, view(event.getOrigin() == 0 ? event.getMember() : event.getLocation()));
  if (event.getOrigin() != 0 && !cursor.empty()) {
    write_json_name(out, "origin");
    write_json_string(out, std::to_string(event.getOrigin()) + ':' + std::to_string(event.getNumber()));
  }
  if (event.getProject().size() > 0) {
    write_json_name(out, "project");
    write_json_string(out, view(event.getProject()));
  }
  if (!cursor.empty() && event.hasResourceId()) write_resource_id(out, event);
  if (!cursor.empty() && event.getOperation().size() > 0) {
    write_json_name(out, "operation");
    write_json_string(out, view(event.getOperation()));
  }
  if (!cursor.empty()) {
    write_json_name(out, "cursor");
    write_json_string(out, cursor);
  }
  out += '}';
  return out;
}

} // namespace troupe

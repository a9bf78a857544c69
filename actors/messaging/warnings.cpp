#include "actors/messaging/warnings.hpp"

#include "actors/messaging/commit.hpp"
#include "actors/messaging/warning_update.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "actors/records/location.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

using warning_record = message<schema::Warning>;
using status = schema::Warning::Status;

std::string key_of(const warning_kind& kind, const std::string& project, const std::string& url) {
  return (std::string{kind.type} + '/' + project + url).substr(0, 500);
}

message<schema::Event> event_of(const warning_record& warning, std::string_view action) {
  header nobody;
  nobody.project.clear(); // it concerns the server
  return warning.read([&](schema::Warning::Reader w) {
    auto uuid = text(w.getUuid());
    return lifecycle_event(nobody, "warning", uuid, action, "/1.0/warnings/" + uuid,
                           {{"type", text(w.getType())}, {"entity_url", text(w.getEntityUrl())}});
  });
}

bool is_open(const std::optional<warning_record>& warning) {
  return warning && warning->read([](auto w) { return w.getStatus(); }) != status::RESOLVED;
}

warning_record seen_again(const warning_record& known, schema::Warning::Reader now) {
  return changed(known, [&](schema::Warning::Builder w) {
    if (w.getStatus() == status::RESOLVED) w.setStatus(status::NEW);
    w.setCount(w.getCount() + 1);
    w.setLastSeenAt(now.getFirstSeenAt());
    w.setLastMessage(now.getLastMessage());
  });
}

} // namespace

batch plan_warning(const snapshot& records, const std::string& key, std::span<const warning_update> updates) {
  auto warning = load<schema::Warning>(records, table::warnings, key);
  batch out;
  bool has_changed = false;
  for (auto& update : updates) {
    bool was_open = is_open(warning);
    if (update.raised)
      warning = update.raised->read([&](auto now) { return seen_again(warning.value_or(*update.raised), now); });
    else if (was_open)
      warning = changed(*warning, [](schema::Warning::Builder w) { w.setStatus(status::RESOLVED); });
    has_changed |= was_open || update.raised;
    // A repetition is no event: there may be many in a second.
    if (was_open != is_open(warning))
      out.events.push_back(event_of(*warning, was_open ? "warning-resolved" : "warning-raised"));
  }
  if (!has_changed) return out;
  out.conditions.push_back(unchanged(records, table::warnings, key)); // a user may acknowledge or delete it
  out.writes.push_back(put(table::warnings, key, *warning));
  return out;
}

void raise_warning(const services& with, const warning_kind& kind, const std::string& project, const std::string& url,
                   const std::string& message) {
  auto records = with.db.read();
  auto first = warning_record::make([&](schema::Warning::Builder w) {
    w.setUuid(make_uuid_v4());
    w.setLocation(own_name(records, own_location(records)));
    w.setProject(project);
    w.setType(std::string{kind.type});
    w.setSeverity(kind.severity);
    w.setEntityUrl(url);
    w.setFirstSeenAt(now_ns());
    w.setLastMessage(message);
  });
  post(with.find(role::store), warning_update{key_of(kind, project, url), first});
}

void resolve_warning(const services& with, const warning_kind& kind, const std::string& project,
                     const std::string& url) {
  post(with.find(role::store), warning_update{key_of(kind, project, url)});
}

void resolve_warnings(const services& with, const warning_kind& kind, const std::string& url_prefix) {
  post(with.find(role::store), warning_update{.key = key_of(kind, "", url_prefix), .is_prefix = true});
}

std::vector<std::string> open_warnings(const snapshot& records, const warning_kind& kind) {
  std::vector<std::string> out;
  records.scan(table::warnings, key_of(kind, "", "/"), [&](std::string_view key, std::string_view bytes) {
    if (is_open(warning_record::from_bytes(bytes))) out.emplace_back(key.substr(kind.type.size() + 1));
    return true;
  });
  return out;
}

bool has_open_warning(const snapshot& records, std::string_view location, const warning_kind& kind,
                      const std::string& url) {
  auto key = key_of(kind, "", url);
  if (location == own_location(records)) return is_open(load<schema::Warning>(records, table::warnings, key));
  return is_open(load<schema::Warning>(records, table::reports, report_key(location, table::warnings, key)));
}

std::vector<stored_warning> all_warnings(const snapshot& records) {
  std::vector<stored_warning> out;
  auto add = [&](table where, const std::string& prefix, member_id of, const std::string& name) {
    records.scan(where, prefix, [&](std::string_view key, std::string_view bytes) {
      out.push_back({std::string{key.substr(prefix.size())},
                     changed(warning_record::from_bytes(bytes), [&](auto w) { w.setLocation(name); }), of});
      return true;
    });
  };
  add(table::warnings, "", 0, own_name(records, own_location(records)));
  for (auto& one : all_members(records))
    if (one.id != own_member(records))
      add(table::reports, report_key(one.location(), table::warnings, ""), one.id, one.name);
  return out;
}

std::optional<stored_warning> find_warning(const snapshot& records, std::string_view uuid) {
  for (auto& one : all_warnings(records))
    if (one.record.read([&](schema::Warning::Reader w) { return view(w.getUuid()) == uuid; })) return std::move(one);
  return std::nullopt;
}

} // namespace troupe

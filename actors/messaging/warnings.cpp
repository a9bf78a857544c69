#include "actors/messaging/warnings.hpp"

#include "actors/messaging/commit.hpp"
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

/// `action`: of the event that tells of it; empty: there is none.
void commit(const services& with, const snapshot& records, const std::string& key, std::string_view action,
            const warning_record& to) {
  batch change;
  if (!action.empty()) change.events.push_back(event_of(to, action));
  change.conditions.push_back(unchanged(records, table::warnings, key)); // seen by two at once, it counts once
  change.writes.push_back(put(table::warnings, key, to));
  post(with.find(role::store), propose{change});
}

} // namespace

void raise_warning(const services& with, const warning_kind& kind, const std::string& project, const std::string& url,
                   const std::string& message) {
  auto records = with.db.read();
  auto key = key_of(kind, project, url);
  auto known = load<schema::Warning>(records, table::warnings, key);
  auto fresh = warning_record::make([&](schema::Warning::Builder w) {
    w.setUuid(make_uuid_v4());
    w.setLocation(own_name(records, own_location(records)));
    w.setProject(project);
    w.setType(std::string{kind.type});
    w.setSeverity(kind.severity);
    w.setEntityUrl(url);
    w.setFirstSeenAt(now_ns());
  });
  // What is only seen again is no event: that may be many times a second.
  commit(with, records, key, is_open(known) ? "" : "warning-raised",
         changed(known.value_or(fresh), [&](schema::Warning::Builder w) {
           if (w.getStatus() == status::RESOLVED) w.setStatus(status::NEW);
           w.setCount(w.getCount() + 1);
           w.setLastSeenAt(now_ns());
           w.setLastMessage(message);
         }));
}

void resolve_warning(const services& with, const warning_kind& kind, const std::string& project,
                     const std::string& url) {
  auto records = with.db.read();
  auto key = key_of(kind, project, url);
  auto known = load<schema::Warning>(records, table::warnings, key);
  if (!is_open(known)) return;
  commit(with, records, key, "warning-resolved",
         changed(*known, [](schema::Warning::Builder w) { w.setStatus(status::RESOLVED); }));
}

void resolve_warnings(const services& with, const warning_kind& kind, const std::string& url_prefix) {
  auto keys = keys_of(with.db.read(), table::warnings, key_of(kind, "", url_prefix));
  for (auto& key : keys) resolve_warning(with, kind, "", key.substr(kind.type.size() + 1));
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

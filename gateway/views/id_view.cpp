#include "gateway/views/id_view.hpp"

#include "actors/records/visibility.hpp"
#include "gateway/views/network_view.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

shown_id make_shown_id(const resource_address& at, const versioned_id& it) {
  return shown_id::make([&](schema::ResourceId::Builder out) {
    out.setId(it.id);
    out.setVersion(it.version);
    out.setType(at.type);
    out.setProject(at.project);
    out.setName(at.name());
    out.setUrl(at.url());
  });
}

// A project's restrictions can hide networks and pools.
bool may_see_id(const snapshot& records, const principal& who, const resource_address& at) {
  if (who.level == trust::full) return true;
  auto guard = guard_of_path(at.project, at.path);
  if (guard.type == "network") return sees_network_at_home(records, who, guard.project, guard.name);
  return visibility_of(who, at.project, at.path) >=
         (guard.type == "storage_pool" ? visibility::whole : visibility::without_secrets);
}

/// Empty: the path is neither the server's nor its event log's.
std::string own_id_at(const store& db, std::string_view path) {
  return path == "/1.0" ? server_id(db) : path.starts_with("/1.0/events") ? event_log_id(db) : "";
}

} // namespace

std::vector<shown_id> shown_ids(const snapshot& records, const principal& who, const std::string& project) {
  std::vector<shown_id> out;
  for (const auto& row : resource_tables()) {
    if (!project.empty() && !row.home) continue;
    records.scan(row.where, project.empty() ? "" : project + '/', [&](std::string_view key, std::string_view bytes) {
      record_key of{row.where, key};
      if (auto at = address_of_record(of, bytes); may_see_id(records, who, at))
        out.push_back(make_shown_id(at, id_of_record(records, of)));
      return true;
    });
  }
  return out;
}

outcome<shown_id> locate_id(const snapshot& records, const principal& who, std::string_view id) {
  auto of = record_with_id(records, lower(id));
  auto bytes = of ? records.get(of->first, of->second) : std::nullopt;
  if (!bytes || !may_see_id(records, who, address_of_record(*of, *bytes)))
    return fail(fault::not_found, "No resource has this ID");
  return make_shown_id(address_of_record(*of, *bytes), id_of_record(records, *of));
}

outcome<shown_id> identify_path(const store& db, std::string_view project, std::string_view path) {
  if (auto own = own_id_at(db, path); !own.empty())
    return make_shown_id({path == "/1.0" ? "server" : "event_log", "", std::string{path}}, {own});
  auto records = db.read();
  auto found = record_on_path(records, project, path);
  if (!found || !found->is_exact) return fail(fault::unsupported, "This is no resource with an ID");
  auto bytes = records.get(found->record.first, found->record.second);
  if (!bytes) return fail(fault::not_found, "The resource does not exist");
  TRY(check_has_ids(records, "An ID"));
  return make_shown_id(address_of_record(found->record, *bytes), id_of_record(records, found->record));
}

outcome<request_demands> demands_on_path(const store& db, std::string_view project, std::string_view path,
                                         request_demands demands) {
  if (!demands.name_resource()) return demands;
  demands.id = lower(demands.id);
  if (!demands.id.empty() && !is_uuid(demands.id)) return fail(fault::invalid, "The demanded ID must be a UUID");
  if (auto own = own_id_at(db, path); !own.empty()) {
    if (demands.version != 0) return fail(fault::invalid, "A server and its event log have no version");
    if (demands.id != own)
      return fail(fault::precondition, "This is another server or event log than the one with the ID " + demands.id);
    return request_demands{.plan = demands.plan};
  }
  auto records = db.read();
  TRY(check_has_ids(records, "A demand for an ID or version"));
  auto found = record_on_path(records, project, path);
  if (!found) return fail(fault::invalid, "This request names no resource whose ID or version it could demand");
  demands.subject = id_key(found->record);
  return demands;
}

} // namespace troupe

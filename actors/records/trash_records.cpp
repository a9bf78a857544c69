#include "actors/records/trash_records.hpp"

#include "actors/records/lifecycle_event.hpp"
#include "actors/records/location.hpp"
#include "actors/records/versioned_ids.hpp"
#include "persist/log_record.hpp"
#include "persist/tables.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {

std::string_view trash_id_in(std::string_view name) {
  auto at = name.rfind(name_in_trash(""));
  auto id = at == std::string_view::npos ? "" : name.substr(at + name_in_trash("").size());
  return is_uuid(id) ? id : "";
}

std::optional<trash_record> find_in_trash(const snapshot& records, std::string_view id) {
  return is_uuid(id) ? load<schema::TrashEntry>(records, table::trash, id) : std::nullopt;
}

std::vector<trash_record> all_trash(const snapshot& records) {
  return load_by_age<schema::TrashEntry>(records, table::trash, "");
}

std::vector<trash_record> own_trash_in(const snapshot& records, std::string_view pool) {
  auto out = all_trash(records);
  std::erase_if(out, [&, here = own_location(records)](const trash_record& one) {
    return one.read([&](auto e) { return view(e.getPool()) != pool || view(e.getLocation()) != here; });
  });
  return out;
}

std::set<std::string> volumes_in_trash(const snapshot& records, std::string_view pool) {
  std::set<std::string> out;
  for (const auto& one : own_trash_in(records, pool))
    for (auto& volume : one.read([](auto e) { return to_vector(e.getVolumes()); })) out.insert(std::move(volume));
  return out;
}

std::vector<std::string> local_trash_at(const snapshot& records, std::string_view location) {
  std::vector<std::string> out;
  for (const auto& one : all_trash(records))
    one.read([&](auto e) {
      if (view(e.getLocation()) == location && e.getHolders().size() == 0) out.push_back(text(e.getName()));
    });
  return out;
}

std::string project_of_entry(const snapshot& records, schema::TrashEntry::Reader entry) {
  auto project = record_with_id(records, view(entry.getProjectId()));
  return project ? project->second : "";
}

std::vector<write> restored_records(schema::TrashEntry::Reader entry, const std::string& project,
                                    const std::string& name) {
  bool is_instance = entry.getType() == "instance";
  auto key = is_instance ? in_project(project, name) : volume_place{project, text(entry.getPool()), name}.key();
  std::vector<write> out, ids;
  for (auto one : entry.getRecords()) {
    record_key of{*table_named(view(one.getTable())), out.empty() ? key : in_project(key, view(one.getName()))};
    out.push_back({of.first, of.second, to_string(one.getValue())});
    ids.push_back(put_id(of, {text(one.getId()), one.getVersion() + 2})); // its deletion has counted too
  }
  auto place = [&](auto record) {
    record.setName(name);
    record.setProject(project);
    record.setLocation(entry.getLocation());
  };
  auto& own = out.front();
  own = is_instance ? put(own.where, key, changed(spec_record::from_bytes(*own.value), place))
                    : put(own.where, key, changed(volume_record::from_bytes(*own.value), place));
  out.insert(out.end(), ids.begin(), ids.end());
  return out;
}

message<schema::Event> trash_event(const snapshot& records, header head, schema::TrashEntry::Reader entry,
                                   const std::string& verb, config_map context) {
  head.project = project_of_entry(records, entry);
  context.insert({{"type", text(entry.getType())}, {"name", text(entry.getName())}, {"pool", text(entry.getPool())}});
  auto id = view(entry.getId());
  return changed(lifecycle_event(head, "trash-entry", id, "trash-entry-" + verb, trash_path(id), context),
                 [&](auto event) {
                   event.setResourceId(entry.getId());
                   event.setParentId(entry.getResourceId());
                 });
}

} // namespace troupe

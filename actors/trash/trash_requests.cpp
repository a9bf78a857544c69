#include "actors/trash/trash_requests.hpp"

#include "actors/instances/instance.hpp"
#include "actors/operations/operation_record.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/records/standby_copy.hpp"
#include "actors/records/versioned_ids.hpp"
#include "actors/trash/trash_access.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

struct restore_target {
  std::string project, name;
  std::optional<record_key> replaced = {};
};

outcome<restore_target> target_in_place(const snapshot& records, schema::TrashEntry::Reader entry,
                                        const record_key& of) {
  auto bytes = *records.get(of.first, of.second);
  auto place = [](auto r) { return std::tuple{text(r.getProject()), text(r.getPool()), text(r.getLocation())}; };
  auto now = of.first == table::instances ? spec_record::from_bytes(bytes).read(place)
                                          : volume_record::from_bytes(bytes).read(place);
  if (now != std::tuple{project_of_entry(records, entry), text(entry.getPool()), text(entry.getLocation())})
    return fail(fault::wrong_state,
                "It has moved to another project, pool or member since; restore the data under another name");
  auto is_replica = [](auto r) { return is_standby_copy(r); };
  if (of.first == table::instances ? spec_record::from_bytes(bytes).read(is_replica)
                                   : volume_record::from_bytes(bytes).read(is_replica))
    return fail(fault::wrong_state,
                "It is a replica now, and its job would overwrite the data; restore the data under another name");
  return restore_target{std::get<0>(now), of.second.substr(of.second.rfind('/') + 1), of};
}

outcome<restore_target> target_of(const snapshot& records, const principal& who, schema::TrashEntry::Reader entry,
                                  schema::TrashRestorePost::Reader post) {
  auto own = project_of_entry(records, entry);
  restore_target out{text(post.getProject()), text(post.getName())};
  if (entry.getType() != "instance" && (post.hasProfiles() || post.getDevices().size() > 0))
    return fail(fault::invalid, "Only an instance has profiles and devices");
  if (entry.getReason() == schema::TrashEntry::Reason::OVERWRITTEN && out.name.empty() && out.project.empty())
    if (auto of = record_with_id(records, view(entry.getResourceId()))) return target_in_place(records, entry, *of);
  if (out.name.empty()) out.name = entry.getName();
  if (out.project.empty()) out.project = own;
  if (out.project.empty())
    return fail(fault::wrong_state, "Its project was deleted; name the project to restore it in");
  if (out.project != own && !who.may("admin", the_server()))
    return fail(fault::forbidden, "Only an administrator can restore it in another project");
  if (!records.get(table::projects, out.project)) return fail(fault::not_found, "Project not found");
  return out;
}

// The name may mean another resource when the request has its turn. What a restore overwrites is kept too.
restore_from_trash request_for(const snapshot& records, const restore_from_trash& asked, const restore_target& to) {
  auto head = std::make_shared<header>(*asked.head);
  head->project = to.project;
  if (to.replaced) {
    head->demands = {
        .id = id_of_record(records, *to.replaced).id, .plan = head->demands.plan, .subject = id_key(*to.replaced)};
    head->to_trash = true;
  }
  return {changed(asked.body, [&](auto body) { body.getPost().setName(to.name); }), head};
}

} // namespace

bool trash_requests::is_busy(const snapshot& records, const trash_record& entry) const {
  auto volume = entry.read([](auto e) { return text(e.getVolumes()[0]); });
  return beginning_.contains(volume) ||
         std::ranges::any_of(keys_of(records, table::journal), [&](const std::string& id) {
           return records.get(table::operations, id).value_or("").find(volume) != std::string_view::npos;
         });
}

outcome<operation_record> trash_requests::begin(job_context& job, const trash_record& entry, role whom,
                                                letter request) {
  auto volume = entry.read([](auto e) { return text(e.getVolumes()[0]); });
  if (entry.read(
          [&](auto e) { return view(e.getLocation()) != own_location(job.records()) || e.getHolders().size() > 1; }))
    return fail(fault::busy, "The entry is passing to another cluster member; try again");
  if (is_busy(job.records(), entry))
    return fail(fault::busy, "Another operation works on this entry of the trash; try again");
  beginning_.insert(volume);
  auto begun = job.ask<operation_record>(whom, std::move(request));
  beginning_.erase(volume);
  return begun;
}

outcome<operation_record> trash_requests::restore(job_context& job, const restore_from_trash& request) {
  const auto& who = request.head->who;
  auto id = request.body.read([](auto body) { return text(body.getId()); });
  auto entry = TRY(trash_entry_for(job.records(), who, id, "create"));
  TRY(trash_entry_for(job.records(), who, id, "edit"));
  auto to = TRY(entry.read([&](auto e) {
    return request.body.read([&](auto body) { return target_of(job.records(), who, e, body.getPost()); });
  }));
  auto passed = request_for(job.records(), request, to);
  auto [type, pool] = entry.read([](auto e) { return std::pair{text(e.getType()), text(e.getPool())}; });
  if (type != "instance")
    return begin(job, entry, role::pools, restore_volume{pool, to.name, passed, to.replaced.has_value()});
  if (!to.replaced) return begin(job, entry, role::instances, passed);
  return begin(job, entry, role::instances, letter_to_instance{{to.project, to.name}, passed});
}

outcome<operation_record> trash_requests::remove(job_context& job, const std::string& id, const std::string& reason) {
  auto entry = TRY(trash_entry_for(job.records(), job.head->who, id, "delete"));
  auto head = std::make_shared<header>(*job.head);
  saga plan{
      .kind = "trash.delete", .description = "Deleting from the trash", .head = head, .entity = "trash-entry/" + id};
  entry.read([&](schema::TrashEntry::Reader e) {
    head->project = project_of_entry(job.records(), e);
    add_trash_deletion(plan, job.records(), e, reason);
  });
  return begin(job, entry, role::operations, begin_saga{plan});
}

} // namespace troupe

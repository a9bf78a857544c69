#include "gateway/rest/instance_root.hpp"

#include "actors/instances/host/volume_files.hpp"
#include "actors/records/records.hpp"
#include "runtime/keyed_work.hpp"

namespace troupe {
namespace {

void with_volume_root(const rest_request& from, file_access access, std::function<void(const located_root&)> work) {
  auto locate = [from, access, work = std::move(work)] {
    auto root = locate_volume_files(from.with(), *from.head, from.parameters, access);
    root ? work(*root) : reply_error(from, root.error());
  };
  if (!from.with().blocking.submit(keyed_work{file_work_key(*from.head, from.parameters), std::move(locate)}))
    reply_error(from, {fault::busy, "The storage volume has too many requests; try again"});
}

} // namespace

void with_root(const rest_request& from, file_access access, std::function<void(const located_root&)> work) {
  if (names_a_volume(from.parameters)) return with_volume_root(from, access, std::move(work));
  ask<root_reply>(
      from, role::instances,
      [from, work = std::move(work)](const outcome<file_root_ptr>& root) {
        if (!root) { // a write that has waited for a move finds the instance's actor gone
          bool exists = from.with()
                            .db.read()
                            .get(table::instances, in_project(from.head->project, from.parameter(0)))
                            .has_value();
          return reply_error(from, exists ? root.error() : error{fault::not_found, "Instance not found"});
        }
        bool taken = from.with().blocking.submit(
            keyed_work{instance_key(from.head->project, from.parameter(0)), [root = *root, work] { work(*root); }});
        if (!taken) reply_error(from, {fault::busy, "The instance is handling too many requests; try again"});
      },
      letter_to_instance{to_instance{from.head->project, from.parameter(0)}, locate_root{from.head, access}});
}

} // namespace troupe

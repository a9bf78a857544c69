#include "actors/instances/host/volume_files.hpp"

#include "actors/instances/host/instance_volumes.hpp"
#include "actors/operations/pins.hpp"
#include "actors/records/location.hpp"
#include "actors/storage/transfer_steps.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

outcome<volume_record> volume_with_files(const snapshot& records, const volume_place& place) {
  auto record = TRY(find_volume(records, place));
  TRY(check_not_server_volume(record));
  if (is_disk(content_of(record)))
    return fail(fault::invalid, "File access needs a volume of content type filesystem, not " + content_of(record));
  // After a restart, a move holds no pins, but the other member can still complete it.
  if (!own_volume(records, place.key()) || records.get(table::counters, departure_mark(place.key())))
    return fail(fault::busy, "The storage volume is moving to another member; try again");
  return record;
}

} // namespace

std::string file_work_key(const header& head, const std::vector<std::string>& names) {
  return names_a_volume(names) ? in_project(head.project, joined(names, "/")) : instance_key(head.project, names.at(0));
}

outcome<located_root> locate_volume_files(const services& with, const header& head,
                                          const std::vector<std::string>& names, file_access access) {
  if (names.at(1) != "custom") return fail(fault::invalid, "File access is for custom volumes only");
  auto place = place_of(with.db.read(), head, names.at(0), names.at(2));
  located_root out;
  out.key = volume_pin(place.pool, place.volume("filesystem"));
  pin_request request{{{out.key, pin_kind::read}}, "Accessing a file"};
  if (access == file_access::write) request.pins.push_back({out.key, pin_kind::write});
  auto pins = TRY(take_pins_and_wait(with, std::move(request)));
  auto record = TRY(volume_with_files(with.db.read(), place)); // after the wait, which a rename or move may have ended
  auto volume = TRY(mount_for_files(with, record));
  out.root = volume.where;
  out.root.loan.reset(); // `visit` releases the mount before the pins
  out.is_custom = true;
  out.driver = &with.containers;
  out.visit = std::make_shared<std::pair<pins_ptr, disk_volume>>(std::move(pins), std::move(volume));
  return out;
}

} // namespace troupe

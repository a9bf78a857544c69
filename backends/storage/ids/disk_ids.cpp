#include "backends/storage/ids/disk_ids.hpp"

#include "backends/storage/ids/id_marker.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

bool same_maps(const id_maps& one, const id_maps& other) { return one.uids == other.uids && one.gids == other.gids; }

/// How the tree must be stored for an instance with the maps `wanted`.
outcome<id_maps> target_maps(const std::string& directory, const id_maps& stored, const id_maps& wanted) {
  if (wanted.uids.empty()) return wanted;
  bool same_root = !stored.uids.empty() && host_id(stored.uids, 0) == host_id(wanted.uids, 0) &&
                   host_id(stored.gids, 0) == host_id(wanted.gids, 0);
  if (same_root) return wanted;
  bool can_map = TRY(supports_idmapped_mounts(directory));
  return can_map ? id_maps{} : wanted;
}

/// Continues from the marker's stage to the end. At the stage `scan` that abandons the shift.
outcome<void> complete_shift(const marked_volume& volume, id_marker marker) {
  if (marker.stage == shift_stage::first || marker.stage == shift_stage::second) {
    auto journal = TRY(volume.read_journal(marker.journal));
    auto tree = TRY(volume.guest_tree(marker.journal));
    auto run = [&](size_t phase) -> outcome<void> {
      TRY(run_shift_phase(tree, journal, phase));
      return volume.sync_tree(marker.journal);
    };
    if (marker.stage == shift_stage::first) TRY(run(0));
    if (!journal.phases[1].empty()) {
      marker.stage = shift_stage::second;
      TRY(volume.write(marker));
      TRY(run(1));
    }
  }
  return volume.finish(marker.maps, marker.journal);
}

/// Scans the tree and writes the journal. Returns the marker with which the shift goes on.
outcome<id_marker> write_plan(const marked_volume& volume, const id_marker& from, const id_maps& to,
                              bool is_protected) {
  auto tree = TRY(volume.guest_tree(from.journal));
  id_translation ids{id_converter(from.maps.uids, to.uids), id_converter(from.maps.gids, to.gids)};
  auto journal = TRY(plan_shift(tree, ids));
  if (!journal) return id_marker{to, shift_stage::done, from.journal};
  if (is_protected)
    return fail(fault::invalid, "Container is protected against filesystem shifting, but the IDs of its files do not "
                                "match its ID map; unset security.protection.shift to start it");
  TRY(volume.write_journal(from.journal, *journal));
  return id_marker{to, shift_stage::first, from.journal};
}

outcome<void> shift_volume(const marked_volume& volume, const id_maps& from, const id_maps& to, bool is_protected) {
  id_marker scanning{from, shift_stage::scan, volume.new_journal_name()};
  TRY(volume.write(scanning));
  auto planned = write_plan(volume, scanning, to, is_protected);
  if (!planned) {
    static_cast<void>(complete_shift(volume, scanning)); // the next attempt does it otherwise
    return tl::unexpected{planned.error()};
  }
  if (planned->stage == shift_stage::first) TRY(volume.write(*planned));
  return complete_shift(volume, *planned);
}

} // namespace

outcome<std::string> read_disk_idmap(const std::string& directory, bool is_custom) {
  auto volume = TRY(marked_volume::open(directory, is_custom));
  auto marker = TRY(volume.read());
  if (marker.stage == shift_stage::none || marker.stage == shift_stage::done) return idmap_json(marker.maps);
  return fail(fault::wrong_state, std::string{"The IDs of the volume's files are only partly shifted; "} +
                                      (is_custom ? "start an instance that uses the volume" : "start the container") +
                                      " to complete the shift, or wait if it is starting");
}

outcome<void> write_disk_idmap(const std::string& directory, bool is_custom, std::string_view json) {
  auto maps = TRY(parse_idmap_json(json));
  auto volume = TRY(marked_volume::open(directory, is_custom));
  auto arrived = volume.read();
  auto journal = arrived && !arrived->journal.empty() ? arrived->journal : volume.new_journal_name();
  if (arrived && arrived->stage == shift_stage::none && same_maps(arrived->maps, maps))
    return volume.remove_journal(journal);
  return volume.finish(maps, journal);
}

outcome<std::string> disk_idmap_of(const root_mount& volume, bool is_custom) {
  if (!volume.lower.empty()) return "[]";
  if (volume.idmap) return parse_idmap_json(*volume.idmap).map(idmap_json);
  return read_disk_idmap(volume.path, is_custom);
}

outcome<id_maps> disk_maps_of(const root_mount& volume, bool is_custom) {
  return disk_idmap_of(volume, is_custom).and_then(parse_idmap_json);
}

outcome<bool> prepare_disk_ids(const std::string& directory, bool is_custom, const id_maps& wanted) {
  return prepare_disk_ids(directory, is_custom, wanted, {});
}

outcome<bool> prepare_disk_ids(const std::string& directory, bool is_custom, const id_maps& wanted,
                               const shift_conditions& conditions) {
  auto volume = TRY(marked_volume::open(directory, is_custom));
  auto marker = TRY(volume.read());
  if (marker.stage != shift_stage::none) TRY(complete_shift(volume, marker));
  auto target = TRY(target_maps(directory, marker.maps, wanted));
  if (!same_maps(marker.maps, target)) {
    if (conditions.make_exclusive) TRY(conditions.make_exclusive());
    TRY(shift_volume(volume, marker.maps, target, conditions.is_protected));
  }
  return !target.uids.empty();
}

outcome<void> shift_disk_ids(const std::string& directory, bool is_custom, std::string_view json) {
  auto target = TRY(parse_idmap_json(json));
  auto volume = TRY(marked_volume::open(directory, is_custom));
  auto marker = TRY(volume.read());
  if (marker.stage != shift_stage::none) TRY(complete_shift(volume, marker));
  return same_maps(marker.maps, target) ? outcome<void>{} : shift_volume(volume, marker.maps, target, false);
}

} // namespace troupe

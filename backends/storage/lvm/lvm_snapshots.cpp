// A thick snapshot is lost when it overflows, so each has space for a change of every block of its origin.

#include "backends/storage/lvm/lvm_store.hpp"
#include "backends/storage/root_disk.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

// The kernel's layout with chunks of 4 KiB: a header, the data, 16 bytes for each chunk, and an end mark.
uint64_t full_snapshot_bytes(uint64_t origin) {
  constexpr uint64_t chunk = 4096, entries_per_chunk = chunk / 16;
  auto chunks = (origin + chunk - 1) / chunk;
  return (1 + chunks + chunks / entries_per_chunk + 1) * chunk;
}

// The status is "USED/TOTAL METADATA" in sectors, or a word such as "Invalid".
std::optional<uint64_t> snapshot_capacity(const mapped_device& snapshot) {
  auto numbers = split(std::string_view{snapshot.status}.substr(0, snapshot.status.find(' ')), '/');
  auto sectors = numbers.size() == 2 ? parse_number<uint64_t>(numbers[1]) : std::nullopt;
  return sectors ? std::optional{*sectors * 512} : std::nullopt;
}

tl::unexpected<error> lacks_space(const std::string& what, uint64_t needed, const std::string& group, uint64_t free) {
  return fail(fault::too_large, what + " needs " + size_text(needed) + " of free space in the volume group " + group +
                                    ", which has " + size_text(free));
}

} // namespace

// With a percentage in place of a size, LVM would take what is free and succeed.
outcome<void> lvm_store::add_thick_snapshot(const part_request& part) {
  auto origin = TRY(find_part(part.source)).name;
  auto node = TRY(group_.activate(origin)).node();
  auto bytes = TRY(open_path(node, O_RDONLY).and_then(disk_size));
  auto needed = full_snapshot_bytes(bytes);
  auto added = add_part(part, {.bytes = bytes, .origin = part.source, .is_snapshot = true},
                        {"--snapshot", "--chunksize", "4k", "--size", lvm_bytes(needed), group_.path_of(origin)});
  if (!added) {
    auto group = group_.facts();
    if (group && group->free < needed) return lacks_space("A thick snapshot", needed, group_.name(), group->free);
    return added;
  }
  auto active = group_.mapped(TRY(find_part(part.handle)).name);
  if (active && snapshot_capacity(*active) >= needed) return {};
  return fail(fault::backend_failed, "LVM did not give the snapshot of " + group_.path_of(origin) + " its full size");
}

outcome<void> lvm_store::check_snapshots_can_grow(const std::string& origin, uint64_t bytes) {
  auto group = TRY(group_.facts());
  auto name = TRY(find_part(origin)).name;
  auto in_extents = [extent = std::max<uint64_t>(group.extent, 1)](uint64_t size) {
    return (size + extent - 1) / extent * extent;
  };
  uint64_t needed = 0;
  for (auto all = TRY(group_.volumes()); auto& each : all) {
    if (each.name != name && (each.origin != name || each.tag(part_tag).empty())) continue;
    auto wanted = in_extents(each.name == name ? bytes : full_snapshot_bytes(in_extents(bytes)));
    needed += wanted - std::min(wanted, each.bytes);
  }
  if (needed <= group.free) return {};
  return lacks_space("Enlarging the volume and its thick snapshots", needed, group_.name(), group.free);
}

outcome<void> lvm_store::enlarge_snapshots(const std::string& origin) {
  auto all = TRY(group_.volumes());
  outcome<void> result;
  for (auto& each : all) {
    if (each.origin.empty() || each.tag(part_tag).empty()) continue;
    auto source = std::ranges::find(all, each.origin, &logical_volume::name);
    if (source == all.end() || (!origin.empty() && source->tag(part_tag) != origin)) continue;
    auto needed = full_snapshot_bytes(source->bytes);
    auto active = group_.mapped(each.name);
    if (each.bytes >= needed || (active && !snapshot_capacity(*active))) continue;
    if (auto done = group_.change({"lvextend", "--size", lvm_bytes(needed), group_.path_of(each.name)}); !done)
      result = done;
  }
  return result;
}

std::string lvm_store::snapshot_trouble() const {
  std::vector<std::string> snapshots, out;
  {
    std::lock_guard lock{mutex_};
    for (auto& [handle, part] : parts_)
      if (!part.origin.empty()) snapshots.push_back(part.name);
  }
  for (auto& name : snapshots) {
    auto active = group_.mapped(name);
    if (!active || active->type != "snapshot") continue;
    auto path = group_.path_of(name);
    auto needed = full_snapshot_bytes(active->bytes);
    if (auto capacity = snapshot_capacity(*active); !capacity)
      out.push_back("The snapshot " + path + " has overflowed, and cannot be restored; delete it");
    else if (*capacity < needed)
      out.push_back("The snapshot " + path + " can overflow; make space, and run: lvextend --size " +
                    lvm_bytes(needed) + ' ' + path);
  }
  return joined(out, ". ");
}

} // namespace troupe

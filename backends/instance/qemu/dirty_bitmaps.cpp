#include "backends/instance/qemu/dirty_bitmaps.hpp"

#include "backends/instance/qemu/launch.hpp"
#include "backends/instance/qemu/machine_devices.hpp"
#include "backends/instance/qemu/nbd_status.hpp"
#include "backends/instance/qemu/qmp_values.hpp"
#include "messages/try.hpp"

namespace troupe::qemu {
namespace {

// The name of the exported node, of its bitmap, of the export, of the socket, and of its descriptor in QEMU.
constexpr const char* bitmap_export = "changes";

outcome<json> node_of_disk(machine& it, const std::string& device) {
  for (const auto& node : TRY(it.qmp->call("query-named-block-nodes", {{"flat", true}})))
    if (text_of(node, "node-name") == drive_node(device)) return node;
  return fail(fault::not_found, "The VM no longer has the disk");
}

// QEMU 7.2 aborts when an NBD client leaves a node that has an I/O thread. So the bitmap is copied to an empty node of
// the same size, and the disk itself is never exported.
outcome<std::vector<disk_range>> export_bitmap(machine& it, const std::string& directory, const json& node,
                                               const json& bitmap) {
  json source{{"node", text_of(node, "node-name")}, {"name", text_of(bitmap, "name")}};
  auto size = member_of(member_of(node, "image"), "virtual-size");
  TRY(it.qmp->call("blockdev-add", {{"driver", "null-co"}, {"node-name", bitmap_export}, {"size", size}}));
  TRY(it.qmp->call("block-dirty-bitmap-add", {{"node", bitmap_export},
                                              {"name", bitmap_export},
                                              {"granularity", member_of(bitmap, "granularity")},
                                              {"disabled", true}}));
  TRY(it.qmp->call("block-dirty-bitmap-merge",
                   {{"node", bitmap_export}, {"target", bitmap_export}, {"bitmaps", json::array({source})}}));
  auto listener = TRY(listen_in(directory, bitmap_export));
  TRY(it.qmp->call("getfd", {{"fdname", bitmap_export}}, listener.get()));
  TRY(it.qmp->call("nbd-server-start", {{"addr", {{"type", "fd"}, {"data", {{"str", bitmap_export}}}}}}));
  TRY(it.qmp->call("block-export-add", {{"type", "nbd"},
                                        {"id", bitmap_export},
                                        {"node-name", bitmap_export},
                                        {"bitmaps", json::array({bitmap_export})}}));
  return read_nbd_status(TRY(connect_in(directory, bitmap_export)), bitmap_export,
                         std::string{"qemu:dirty-bitmap:"} + bitmap_export);
}

} // namespace

outcome<void> add_bitmap(machine& it, const std::string& device, const std::string& bitmap, uint64_t granularity) {
  json wanted{{"node", drive_node(device)}, {"name", bitmap}, {"granularity", granularity}};
  return it.qmp->call("block-dirty-bitmap-add", wanted).map([](auto&&) {});
}

outcome<std::vector<disk_range>> read_bitmap(machine& it, const std::string& directory, const std::string& device,
                                             const std::string& bitmap) {
  static std::mutex one_at_a_time; // a QEMU has one NBD server
  std::lock_guard hold{one_at_a_time};
  auto end_export = [&] {
    static_cast<void>(it.qmp->call("nbd-server-stop"));
    static_cast<void>(it.qmp->call("blockdev-del", {{"node-name", bitmap_export}}));
    ::unlink((directory + '/' + bitmap_export).c_str());
  };
  auto node = TRY(node_of_disk(it, device));
  for (const auto& found : member_of(node, "dirty-bitmaps")) {
    if (text_of(found, "name") != bitmap || member_of(found, "recording") != true) continue;
    end_export(); // of a daemon that has died
    auto ranges = export_bitmap(it, directory, node, found);
    end_export();
    return ranges;
  }
  return fail(fault::not_found, "The VM has been restarted or moved");
}

void remove_bitmaps(machine& it, const std::string& device, const std::string& prefix, const std::string& kept) {
  auto node = node_of_disk(it, device).value_or(json::object());
  for (const auto& bitmap : member_of(node, "dirty-bitmaps"))
    if (auto name = text_of(bitmap, "name"); name.starts_with(prefix) && name != kept)
      it.qmp->post("block-dirty-bitmap-remove", {{"node", drive_node(device)}, {"name", name}});
}

} // namespace troupe::qemu

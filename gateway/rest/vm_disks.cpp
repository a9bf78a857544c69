#include "actors/records/volume_records.hpp"
#include "actors/storage/pools.hpp"
#include "backends/storage/disk_sync.hpp"
#include "gateway/rest/instance_root.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/views/file_events.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

namespace troupe {
namespace {

// Only what root in the guest could write too.
outcome<root_mount> writable_disk(const rest_request& from, const located_root& root, const std::string& name) {
  auto records = from.with().db.read();
  auto spec = load<schema::InstanceSpec>(records, table::instances, in_project(from.head->project, from.parameter(0)));
  if (!spec || root.root.disk.empty()) return fail(fault::invalid, "Only a VM has disks that can be written");
  if (root.leader > 0) return fail(fault::wrong_state, "The disks of a VM can be written only while it is stopped");
  auto devices = spec->read([&](auto s) { return expand(records, s).devices; });
  auto device = devices.find(name);
  if (device == devices.end()) return fail(fault::not_found, "The VM has no device \"" + name + '"');
  auto& config = device->second;
  auto refusal = fail(fault::invalid, "The device \"" + name + "\" is not a writable disk in a storage pool");
  if (get(config, "type") != "disk" || is_true(get(config, "readonly"))) return refusal;
  if (get(config, "path") == "/") return root.root;
  if (!is_custom_disk(config)) return refusal;
  auto place = volume_of_disk(records, from.head->project, config);
  auto volume = find_volume(records, place);
  if (!volume || content_of(*volume) != "block") return refusal;
  return TRY(await_driver(from.with(), place.pool))->use(volume_named(place.volume("block")));
}

outcome<void> serve_vm_disk(const rest_request& from, const located_root& root, const std::string& device) {
  auto volume = TRY(writable_disk(from, root, device));
  auto sockets = TRY(make_socket_pair());
  auto session = TRY(disk_sync::open(volume.disk, std::move(sockets.ours)));
  record_file_change(from.with(), *from.head, from.parameters, "pushed", "disk:" + device);
  from.answer.hand_over("sftp", std::move(sockets.theirs));
  session->serve();
  return {};
}

} // namespace

void get_vm_disk(const rest_request& from) {
  with_root(from, file_access::write, [from](const located_root& root) {
    auto served = serve_vm_disk(from, root, std::string{from.http->parameter("disk")});
    if (!served) reply_error(from, served.error());
  });
}

} // namespace troupe

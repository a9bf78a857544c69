#include "backends/instance/qemu/volume_switch.hpp"

#include "backends/host/replace_file.hpp"
#include "backends/instance/lxc/proc_facts.hpp"
#include "backends/instance/qemu/disk_mirror.hpp"
#include "backends/instance/qemu/firmware.hpp"
#include "backends/instance/qemu/machine_arguments.hpp"
#include "backends/instance/qemu/machine_servers.hpp"
#include "backends/instance/qemu/machine_state.hpp"
#include "backends/instance/qemu/qmp_values.hpp"
#include "backends/storage/root_disk.hpp"
#include "backends/storage/tpm_state.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

namespace troupe::qemu {
namespace {

constexpr std::string_view switched_prefix = "moved";
constexpr std::chrono::seconds reopen_patience{60};

outcome<std::set<std::string>> block_nodes(machine& it) {
  std::set<std::string> out;
  for (const auto& node : TRY(it.qmp->call("query-named-block-nodes", {{"flat", true}})))
    out.insert(text_of(node, "node-name"));
  return out;
}

/// `describe(path)` returns the node for the path by which QEMU opens the file.
template <class Describe>
outcome<void> add_block_node(machine& it, const std::string& name, const unique_fd& file, Describe describe) {
  auto set = number_of(TRY(it.qmp->call("add-fd", json::object(), file.get())), "fdset-id", -1);
  json node = describe("/dev/fdset/" + std::to_string(set));
  node["node-name"] = name;
  auto added = only_success(it.qmp->call("blockdev-add", node));
  it.qmp->post("remove-fd", {{"fdset-id", set}});
  return added;
}

outcome<void> add_disk_node(machine& it, const std::string& name, const drive_plan& drive, uint64_t size = 0) {
  auto file = TRY(open_drive(drive));
  return add_block_node(it, name, file.fd, [&](auto path) {
    json node = drive_backend(drive, file, path)["file"];
    if (size > 0) node["size"] = size;
    return node;
  });
}

outcome<void> copy_durably(const unique_fd& from, const std::string& path) {
  auto content = TRY(read_all(from.get(), path));
  auto to = TRY(open_path(path, O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW));
  TRY(write_all(to.get(), content, path));
  if (::fsync(to.get()) != 0) return fail_errno(errno, "Cannot write " + path);
  return sync_folder_of(path);
}

/// The files that a running guest changes. The other volume has an earlier copy of them.
outcome<void> copy_guest_files(const volume_change& change) {
  auto nvram = open_path(nvram_path(change.from.path), O_RDONLY | O_NOFOLLOW | O_NONBLOCK);
  if (nvram) TRY(copy_durably(*nvram, nvram_path(change.to.path)));
  if (!nvram && nvram.error().code != fault::not_found) return tl::unexpected{nvram.error()};
  for (auto& state : TRY(open_tpm_states(change.from.written()))) {
    auto directory = TRY(prepare_tpm_directory(change.to.written(), state.directory.substr(tpm_prefix.size())));
    TRY(copy_durably(state.file, directory + "/state/" + tpm_state_file));
  }
  return {};
}

outcome<void> switch_disk(machine& it, const drive_plan& root, const std::string& node, bool is_open) {
  if (!is_open) {
    static_cast<void>(it.qmp->call("object-del", {{"id", limit_group(root.file)}})); // of an earlier stay in that pool
    TRY(it.qmp->call("object-add", limit_object(root)));
    TRY(add_disk_node(it, node, root));
  }
  auto top = drive_backend(root, {}, "");
  top["file"] = node;
  return only_success(it.qmp->call("blockdev-reopen", {{"options", json::array({top})}}, -1, reopen_patience));
}

outcome<void> switch_nvram(machine& it, const std::string& volume, const std::string& node, bool is_open) {
  if (!is_open)
    TRY(add_block_node(it, node, TRY(open_nvram(volume)), [](auto path) {
      return json{{"driver", "file"}, {"filename", path}};
    }));
  json top{{"driver", "raw"}, {"node-name", nvram_node}, {"file", node}};
  return only_success(it.qmp->call("blockdev-reopen", {{"options", json::array({top})}}, -1, reopen_patience));
}

outcome<void> check_reopen(machine& it) {
  if (number_of(member_of(TRY(it.qmp->call("query-version")), "qemu"), "major") >= safe_io_threads_since) return {};
  for (const auto& thread : TRY(it.qmp->call("query-iothreads")))
    if (text_of(thread, "id") == scsi_io_thread)
      return fail(fault::unsupported, "With QEMU before 9.0, a running VM can move to another pool only if it was "
                                      "started with migration.stateful=true");
  return {};
}

} // namespace

outcome<void> mirror_to_volume(machine& it, const volume_change& change, const machine_states::moved_bytes& moved) {
  TRY(check_reopen(it));
  clear_mirrors(it);
  auto copy = [&]() -> outcome<void> {
    TRY(add_disk_node(it, mirror_target(0), change.root, TRY(root_disk_size(change.from.disk)))); // LVM rounds up
    TRY(start_mirror(it, 0, change.root.device));
    TRY(await_mirrors(it, 1, moved));
    TRY(stand_still(it));
    TRY(finish_mirrors(it, 1));
    return copy_guest_files(change);
  };
  auto copied = copy();
  clear_mirrors(it);
  return copied;
}

// The nodes are named after their files, so that a repeated call finds them.
outcome<void> switch_to_volume(machine& it, const volume_change& change, const share_host& host,
                               const std::vector<pid_t>& processes) {
  auto nodes = TRY(block_nodes(it));
  auto disk = part_name(switched_prefix, change.root.file),
       nvram = part_name(switched_prefix, nvram_path(change.to.path));
  TRY(switch_disk(it, change.root, disk, nodes.contains(disk)));
  if (nodes.contains(nvram_node)) TRY(switch_nvram(it, change.to.path, nvram, nodes.contains(nvram)));
  for (auto pid : processes)
    if (change.tpm && lxc::read_small("/proc/" + std::to_string(pid) + "/comm").starts_with(tpm_program))
      TRY(move_tpm(host, *change.tpm, change.ids, pid));
  // QEMU must close the old volume's files, which it also has in the sets of its command line.
  for (auto& node : nodes)
    if (node.starts_with(switched_prefix) && node != disk && node != nvram)
      it.qmp->post("blockdev-del", {{"node-name", node}});
  for (const auto& set : TRY(it.qmp->call("query-fdsets")))
    it.qmp->post("remove-fd", {{"fdset-id", number_of(set, "fdset-id", -1)}});
  return {};
}

} // namespace troupe::qemu

#include "backends/instance/qemu/disk_mirror.hpp"
#include "backends/instance/qemu/launch.hpp"
#include "backends/instance/qemu/machine_memory.hpp"
#include "backends/instance/qemu/machine_state.hpp"
#include "backends/instance/qemu/qmp_values.hpp"
#include "backends/instance/sockets.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <unistd.h>

namespace troupe::qemu {
namespace {

constexpr const char* disk_stream = "disk"; // the descriptor's name in QEMU
constexpr std::chrono::milliseconds arrival_check_period{500};
constexpr std::chrono::seconds connect_patience{30};

std::string export_name(size_t number) { return number == 0 ? "root" : "disk" + std::to_string(number); }

outcome<void> start_sending_disk(machine& it, size_t number, const std::string& device, const unique_fd& stream,
                                 uint64_t bandwidth) {
  json far{{"driver", "nbd"},
           {"node-name", mirror_target(number)},
           {"server", {{"type", "fd"}, {"str", disk_stream}}},
           {"export", export_name(number)},
           {"discard", "unmap"}};
  TRY(it.qmp->call("getfd", {{"fdname", disk_stream}}, stream.get()));
  TRY(it.qmp->call("blockdev-add", far, -1, connect_patience));
  return start_mirror(it, number, device, bandwidth);
}

size_t mirrors_of(const send_options& more) { return more.disks.size() + !more.root.empty(); }

outcome<bool> pauses_before_sending(machine& it) {
  bool kvm = member_of(TRY(it.qmp->call("query-kvm")), "enabled") == true;
  return must_pause_for_memory(kvm, number_of(member_of(TRY(it.qmp->call("query-version")), "qemu"), "major"));
}

outcome<void> set_downtime_limit(machine& it, const downtime_limit& limit) {
  return only_success(it.qmp->call("migrate-set-parameters", {{"downtime-limit", limit.milliseconds()}}));
}

outcome<void> send_memory(machine& it, const unique_fd& memory, const machine_states::moved_bytes& moved,
                          const send_options& more) {
  auto paused = [&] { more.paused ? more.paused() : void(); };
  bool pauses_first = TRY(pauses_before_sending(it));
  TRY(prepare_migration(it, memory, migration_end::live_source));
  if (more.bandwidth > 0) TRY(it.qmp->call("migrate-set-parameters", {{"max-bandwidth", more.bandwidth}}));
  downtime_limit limit;
  TRY(set_downtime_limit(it, limit));
  auto progress = [&](const memory_progress& now, bool is_last) {
    if (more.progress) more.progress(now);
    return !is_last && limit.follow(now.passes) ? set_downtime_limit(it, limit) : outcome<void>{};
  };
  if (pauses_first) TRY(stand_still(it).map(paused));
  TRY(it.qmp->call("migrate", {{"uri", std::string{"fd:"} + memory_stream}}));
  TRY(await_migration(it, "pre-switchover", moved, progress));
  if (!pauses_first) paused();
  TRY(finish_mirrors(it, mirrors_of(more)));
  TRY(it.qmp->call("migrate-continue", {{"state", "pre-switchover"}}));
  return await_migration(it);
}

/// The sender may take long to begin. QEMU before 10.0 knows no such option, and drops a client after ten seconds.
outcome<void> serve_disks(machine& it, const unique_fd& listener, size_t count) {
  TRY(it.qmp->call("getfd", {{"fdname", disk_stream}}, listener.get()));
  json place{{"type", "fd"}, {"data", {{"str", disk_stream}}}};
  json server{{"addr", place}, {"max-connections", count}, {"handshake-max-seconds", 0}};
  if (auto done = only_success(it.qmp->call("nbd-server-start", server)); done || it.qmp->over()) return done;
  server.erase("handshake-max-seconds");
  return only_success(it.qmp->call("nbd-server-start", server));
}

/// Returns a connection for each device, in the same order.
outcome<std::vector<disk_connection>> export_disks(machine& it, const std::string& directory,
                                                   const std::vector<std::string>& devices) {
  if (devices.empty()) return {};
  TRY(serve_disks(it, TRY(listen_in(directory, disk_stream)), devices.size()));
  std::vector<disk_connection> out;
  for (auto& device : devices) {
    auto name = export_name(out.size());
    TRY(it.qmp->call(
        "block-export-add",
        {{"type", "nbd"}, {"id", name}, {"node-name", drive_node(device)}, {"name", name}, {"writable", true}}));
    auto stream = TRY(connect_in(directory, disk_stream));
    out.push_back({device, std::move(stream)});
  }
  ::unlink((directory + "/" + disk_stream).c_str());
  return out;
}

/// The sender decides how long it takes. If the sender goes, this QEMU exits.
outcome<void> await_arrival(machine& it) {
  for (;;) {
    auto state = it.jobs->await(job_watch::migration, {"completed", "failed", "cancelled"}, arrival_check_period);
    if (state == "completed") return {};
    if (!state.empty() || it.qmp->over())
      return fail(fault::backend_failed, "The virtual machine was not received completely");
  }
}

} // namespace

outcome<void> send_machine(machine& it, const unique_fd& disk, const unique_fd& memory,
                           const machine_states::moved_bytes& moved, const send_options& more) {
  clear_mirrors(it);
  auto send = [&]() -> outcome<void> {
    size_t started = 0;
    auto each = more.bandwidth / std::max<size_t>(mirrors_of(more), 1);
    if (!more.root.empty()) TRY(start_sending_disk(it, started++, more.root, disk, each));
    for (const auto& one : more.disks) TRY(start_sending_disk(it, started++, one.device, one.stream, each));
    TRY(await_mirrors(it, started, moved));
    return send_memory(it, memory, moved, more);
  };
  auto sent = send();
  clear_mirrors(it);
  return sent;
}

outcome<void> receive_machine(machine& it, const std::string& directory, const machine_arrival& from,
                              const arriving_disks& disks) {
  auto streams = TRY(export_disks(it, directory, disks.copied));
  auto memory = TRY(make_socket_pair());
  TRY(prepare_migration(it, memory.theirs,
                        disks.shared.empty() ? migration_end::plain : migration_end::sharing_target));
  TRY(it.qmp->call("migrate-incoming", {{"uri", std::string{"fd:"} + memory_stream}}));
  memory.theirs.reset();
  unique_fd root;
  if (!from.shared.contains("")) {
    root = std::move(streams.front().stream);
    streams.erase(streams.begin());
  }
  TRY(from.ready(std::move(root), std::move(memory.ours), std::move(streams)));
  TRY(await_arrival(it));
  if (!from.shared.empty()) TRY(from.await_source());
  return disks.copied.empty() ? outcome<void>{} : only_success(it.qmp->call("nbd-server-stop"));
}

} // namespace troupe::qemu

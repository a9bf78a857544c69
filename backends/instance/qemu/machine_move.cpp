#include "backends/instance/qemu/launch.hpp"
#include "backends/instance/qemu/machine_devices.hpp"
#include "backends/instance/qemu/machine_state.hpp"
#include "backends/instance/qemu/qmp_values.hpp"
#include "backends/instance/sockets.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <unistd.h>

namespace troupe::qemu {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr const char *disk_stream = "disk", *export_name = "root"; // names in QEMU
constexpr const char *far_disk = "far-root", *mirror = "mirror";
constexpr milliseconds mirror_poll_period{500};
constexpr seconds mirror_stall_timeout{120}, connect_patience{30}; // of the disk's mirror

/// Of the job that mirrors the disk; nothing: it is over.
std::optional<int64_t> bytes_mirrored(machine& it) {
  auto jobs = it.qmp->call("query-block-jobs");
  if (jobs && jobs->is_array())
    for (const auto& job : *jobs)
      if (text_of(job, "device") == mirror) return number_of(job, "offset");
  return std::nullopt;
}

tl::unexpected<error> mirror_failed() {
  return fail(fault::backend_failed, "The virtual machine's disk could not be sent completely");
}

/// Until the other disk is what this one is, and gets every write as well.
outcome<void> await_mirror(machine& it, const machine_states::moved_bytes& moved) {
  int64_t known = 0;
  auto since = std::chrono::steady_clock::now();
  for (;;) {
    auto state = it.jobs->await(mirror, {"ready", "aborting", "concluded"}, mirror_poll_period);
    auto now = std::chrono::steady_clock::now();
    if (auto bytes = bytes_mirrored(it).value_or(known); bytes != known) {
      if (bytes > known) moved(static_cast<uint64_t>(bytes - known));
      known = bytes;
      since = now;
    }
    if (state == "ready") return {};
    if (!state.empty()) return mirror_failed();
    if (it.qmp->over()) return fail(fault::wrong_state, "The virtual machine is not running");
    if (now - since > mirror_stall_timeout) return fail(fault::timed_out, "The virtual machine's disk cannot be sent");
  }
}

outcome<void> begin_mirror(machine& it, const unique_fd& disk) {
  it.jobs->forget(mirror);
  json far{{"driver", "nbd"},
           {"node-name", far_disk},
           {"server", {{"type", "fd"}, {"str", disk_stream}}},
           {"export", export_name},
           {"discard", "unmap"}};
  json job{{"job-id", mirror},
           {"device", drive_node("root")},
           {"target", far_disk},
           {"sync", "full"},
           {"copy-mode", "write-blocking"}}; // however much the guest writes, it comes to an end
  return only_success(it.qmp->call("getfd", {{"fdname", disk_stream}}, disk.get()))
      .and_then([&] { return only_success(it.qmp->call("blockdev-add", far, -1, connect_patience)); })
      .and_then([&] { return only_success(it.qmp->call("blockdev-mirror", job)); });
}

/// Once the machine stands still: the other disk has all, and is let go of.
outcome<void> end_mirror(machine& it) {
  auto asked = it.qmp->call("block-job-cancel", {{"device", mirror}});
  if (!asked) return tl::unexpected{asked.error()};
  auto state = it.jobs->await(mirror, {"aborting", "concluded"}, mirror_stall_timeout);
  return state == "concluded" ? outcome<void>{} : mirror_failed();
}

/// QEMU before 9.0 misses some of what an emulated processor writes while memory is sent: in one of some hundred moves
/// a page arrives as it was before, and the guest crashes. So such a machine does not run meanwhile.
outcome<void> hold_if_emulated(machine& it) {
  auto kvm = TRY(it.qmp->call("query-kvm"));
  return member_of(kvm, "enabled") == true ? outcome<void>{} : stand_still(it);
}

outcome<void> send_memory(machine& it, const unique_fd& memory, const machine_states::moved_bytes& moved) {
  return hold_if_emulated(it)
      .and_then([&] { return prepare_migration(it, memory, true); })
      .and_then([&] {
        return only_success(it.qmp->call("migrate", {{"uri", std::string{"fd:"} + memory_stream}}));
      })
      .and_then([&] { return await_migration(it, "pre-switchover", moved); })
      .and_then([&] { return end_mirror(it); })
      .and_then([&] {
        return only_success(it.qmp->call("migrate-continue", {{"state", "pre-switchover"}}));
      })
      .and_then([&] { return await_migration(it); });
}

/// The sender may take long to begin. QEMU before 10.0 knows no such option, and drops who is silent for ten seconds.
outcome<void> serve_disk(machine& it, const json& place) {
  json server{{"addr", place}, {"max-connections", 1}, {"handshake-max-seconds", 0}};
  if (auto done = only_success(it.qmp->call("nbd-server-start", server)); done || it.qmp->over()) return done;
  server.erase("handshake-max-seconds");
  return only_success(it.qmp->call("nbd-server-start", server));
}

/// The sender says how long it takes; if it goes, so does this QEMU.
outcome<void> await_arrival(machine& it) {
  for (;;) {
    auto state = it.jobs->await(job_watch::migration, {"completed", "failed", "cancelled"}, mirror_poll_period);
    if (state == "completed") return {};
    if (!state.empty() || it.qmp->over())
      return fail(fault::backend_failed, "The virtual machine was not received completely");
  }
}

/// What a move leaves in QEMU, however it ended.
void clear_mirror(machine& it) {
  if (bytes_mirrored(it)) {
    it.qmp->post("block-job-cancel", {{"device", mirror}, {"force", true}});
    it.jobs->await(mirror, {"concluded"}, mirror_stall_timeout);
  }
  it.qmp->post("blockdev-del", {{"node-name", far_disk}});
}

} // namespace

outcome<void> send_machine(machine& it, const unique_fd& disk, const unique_fd& memory,
                           const machine_states::moved_bytes& moved) {
  clear_mirror(it); // of somebody who did not come to an end
  auto sent = begin_mirror(it, disk).and_then([&] { return await_mirror(it, moved); }).and_then([&] {
    return send_memory(it, memory, moved);
  });
  clear_mirror(it);
  return sent;
}

outcome<void> receive_machine(machine& it, const std::string& directory, const machine_arrival& from) {
  auto door = TRY(listen_in(directory, disk_stream));
  auto memory = TRY(make_socket_pair());
  json place{{"type", "fd"}, {"data", {{"str", disk_stream}}}};
  json root{{"type", "nbd"},
            {"id", export_name},
            {"node-name", drive_node("root")},
            {"name", export_name},
            {"writable", true}};
  auto waits =
      only_success(it.qmp->call("getfd", {{"fdname", disk_stream}}, door.get()))
          .and_then([&] { return serve_disk(it, place); })
          .and_then([&] { return only_success(it.qmp->call("block-export-add", root)); })
          .and_then([&] { return prepare_migration(it, memory.theirs, false); })
          .and_then([&] {
            return only_success(it.qmp->call("migrate-incoming", {{"uri", std::string{"fd:"} + memory_stream}}));
          });
  if (!waits) return waits;
  auto disk = connect_in(directory, disk_stream);
  ::unlink((directory + "/" + disk_stream).c_str());
  if (!disk) return tl::unexpected{disk.error()};
  memory.theirs.reset();
  return from.ready(std::move(*disk), std::move(memory.ours)).and_then([&] { return await_arrival(it); }).and_then([&] {
    return only_success(it.qmp->call("nbd-server-stop"));
  });
}

} // namespace troupe::qemu

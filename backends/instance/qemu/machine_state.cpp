#include "backends/instance/qemu/machine_state.hpp"

#include "backends/instance/lxc/proc_facts.hpp"
#include "backends/instance/qemu/qmp_values.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <algorithm>
#include <cerrno>
#include <unistd.h>

namespace troupe::qemu {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

constexpr seconds start_patience{30}; // until a fresh QEMU answers
constexpr size_t header_bytes = 64 << 10;
constexpr int64_t bandwidth = int64_t{1} << 40; // bytes a second: what the file takes
constexpr seconds stop_patience{60};            // its disks get what is on the way
constexpr seconds stall_patience{120};          // without a byte
constexpr milliseconds look_every{500}, settle_every{5};
constexpr int settle_looks = 2000;

struct still_row {
  std::string_view status, halted; // QEMU's word, and why it stopped by itself
};
constexpr still_row still_states[] = {
    {"paused", ""},
    {"postmigrate", ""}, // its state is written
    {"prelaunch", ""},
    {"io-error", "one of its disks cannot be written to; free some space and start it again"},
    {"internal-error", "its vCPU has failed; restart it with --force"},
};

error why_not(machine& it) {
  auto said = it.qmp->call("query-migrate");
  auto why = said ? text_of(*said, "error-desc") : "";
  return {fault::backend_failed, "The virtual machine's state was not transferred" + (why.empty() ? "" : ": " + why)};
}

memory_progress progress_in(const json& said) {
  auto number = [](const json& from, const char* name) {
    return static_cast<uint64_t>(std::max<int64_t>(number_of(from, name), 0));
  };
  auto& ram = member_of(said, "ram");
  return {number(ram, "remaining"), number(ram, "dirty-pages-rate") * number(ram, "page-size"),
          number(said, "expected-downtime"), number(said, "cpu-throttle-percentage"), number(ram, "dirty-sync-count")};
}

/// QEMU tells of the end of a migration a moment before it obeys again, and has no event for that.
outcome<void> await_settled(machine& it) {
  for (int looks = 0; looks < settle_looks; ++looks) {
    auto status = it.qmp->call("query-status");
    if (!status) return tl::unexpected{status.error()};
    if (text_of(*status, "status") != "finish-migrate") return {};
    it.jobs->await(job_watch::migration, {}, settle_every);
  }
  return fail(fault::timed_out, "QEMU did not finish saving the virtual machine's state in time");
}

outcome<void> write_header(machine& it, const unique_fd& to) {
  auto layout = read_layout(*it.qmp, it.guest);
  if (!layout) return tl::unexpected{layout.error()};
  auto text = to_text(*layout) + "\n";
  if (text.size() > header_bytes) return fail(fault::unsupported, "The virtual machine has too many devices");
  text.resize(header_bytes, '\0');
  if (::lseek(to.get(), 0, SEEK_SET) != 0 || ::write(to.get(), text.data(), text.size()) != header_bytes)
    return fail_errno(errno, "Cannot write the virtual machine's state");
  return {};
}

// From version 11 on, QEMU refuses a regular file as "fd:". As "file:" it needs the exact access mode.
outcome<void> transfer_state(machine& it, const char* command, const unique_fd& file, int mode) {
  TRY(prepare_migration(it, file, migration_end::plain));
  auto run = [&](const std::string& uri) {
    return it.qmp->call(command, {{"uri", uri}}).and_then([&](const json&) { return await_migration(it); });
  };
  auto version = TRY(it.qmp->call("query-version"));
  if (number_of(member_of(version, "qemu"), "major") < 10) return run(std::string{"fd:"} + memory_stream);
  it.qmp->post("closefd", {{"fdname", memory_stream}});
  auto own = TRY(open_path("/proc/self/fd/" + std::to_string(file.get()), mode));
  auto set = number_of(TRY(it.qmp->call("add-fd", json::object(), own.get())), "fdset-id", -1);
  auto done = run("file:/dev/fdset/" + std::to_string(set) + ",offset=" + std::to_string(header_bytes));
  it.qmp->post("remove-fd", {{"fdset-id", set}});
  return done;
}

/// In KiB. Memory that is locked for passthrough counts again.
uint64_t allocated_by(pid_t process) {
  uint64_t sum = 0;
  for (const char* field : {"VmRSS", "HugetlbPages", "VmLck"})
    sum += std::strtoull(lxc::read_status(process, field).c_str(), nullptr, 10);
  return sum;
}

} // namespace

outcome<void> await_allocation(machine& it, const std::function<void(uint64_t bytes)>& progress) {
  for (uint64_t most = 0;;) {
    auto status = first_status(it);
    if (status || status.error().code != fault::timed_out) return status.map([](auto&&) {});
    auto now = allocated_by(it.process.pid);
    if (now <= std::exchange(most, now)) return tl::unexpected{status.error()};
    progress(now << 10);
  }
}

outcome<std::string> first_status(machine& it) {
  return it.qmp->call("query-status", json::object(), -1, start_patience).map([](const json& said) {
    return text_of(said, "status");
  });
}

std::optional<std::string_view> why_still(std::string_view status) {
  for (const auto& row : still_states)
    if (row.status == status) return row.halted;
  return std::nullopt;
}

outcome<void> await_running(machine& it) {
  auto status = first_status(it);
  if (!status) return tl::unexpected{status.error()};
  if (*status == "running") return {};
  return fail(fault::backend_failed, "The virtual machine does not run: " + *status);
}

outcome<void> only_success(outcome<json> answer) {
  if (!answer) return tl::unexpected{answer.error()};
  return {};
}

outcome<void> prepare_migration(machine& it, const unique_fd& stream, migration_end end) {
  bool live = end == migration_end::live_source;
  it.jobs->forget(job_watch::migration);
  auto capabilities = json::array();
  for (auto [name, state] : {std::pair{"events", true},
                             {"pause-before-switchover", live},
                             {"auto-converge", live},
                             {"late-block-activate", end == migration_end::sharing_target}})
    capabilities.push_back({{"capability", name}, {"state", state}});
  return only_success(it.qmp->call("migrate-set-capabilities", {{"capabilities", capabilities}}))
      .and_then([&] {
        return only_success(it.qmp->call("migrate-set-parameters", {{"max-bandwidth", bandwidth}}));
      })
      .and_then([&] {
        return only_success(it.qmp->call("getfd", {{"fdname", memory_stream}}, stream.get()));
      });
}

outcome<void> await_migration(machine& it, std::string_view before, const machine_states::moved_bytes& moved,
                              const std::function<outcome<void>(const memory_progress&, bool is_last)>& progress) {
  int64_t known = -1;
  auto since = std::chrono::steady_clock::now();
  for (;;) {
    auto state = it.jobs->await(job_watch::migration, {"completed", "failed", "cancelled", before}, look_every);
    auto now = std::chrono::steady_clock::now();
    auto said = it.qmp->call("query-migrate").value_or(json{});
    if (progress && (state.empty() || state == before)) TRY(progress(progress_in(said), !state.empty()));
    if (auto bytes = number_of(member_of(said, "ram"), "transferred", -1); bytes != known) {
      if (moved && bytes > known) moved(static_cast<uint64_t>(bytes - std::max<int64_t>(known, 0)));
      known = bytes;
      since = now;
    }
    if (state == "completed" || (!state.empty() && state == before)) return {};
    if (!state.empty()) return tl::unexpected{why_not(it)};
    if (it.qmp->over()) return fail(fault::wrong_state, "The virtual machine is not running");
    if (now - since > stall_patience) {
      it.qmp->post("migrate_cancel");
      return fail(fault::timed_out, "The transfer of the virtual machine's state has stalled");
    }
  }
}

outcome<void> stand_still(machine& it) { return only_success(it.qmp->call("stop", json::object(), -1, stop_patience)); }

outcome<void> save_state(machine& it, const unique_fd& to) {
  return stand_still(it)
      .and_then([&] { return write_header(it, to); })
      .and_then([&] { return transfer_state(it, "migrate", to, O_WRONLY); })
      .and_then([&] { return await_settled(it); });
}

outcome<machine_layout> read_header(const unique_fd& from) {
  std::string text(header_bytes, '\0');
  if (::pread(from.get(), text.data(), text.size(), 0) != header_bytes)
    return fail(fault::corrupt, "The saved state is incomplete");
  if (::lseek(from.get(), header_bytes, SEEK_SET) != header_bytes)
    return fail_errno(errno, "Cannot read the saved state");
  return parse_layout(std::string_view{text}.substr(0, text.find('\n')));
}

outcome<void> load_state(machine& it, const unique_fd& from) {
  return transfer_state(it, "migrate-incoming", from, O_RDONLY);
}

outcome<void> go_on(machine& it) {
  auto state = it.qmp->call("query-migrate");
  if (!state) return tl::unexpected{state.error()};
  auto status = text_of(*state, "status");
  if (status == "setup" || status == "active" || status == "cancelling" || status == "device" ||
      status == "pre-switchover") {
    it.qmp->post("migrate_cancel");
    if (auto ended = await_migration(it); !ended && it.qmp->over()) return ended;
  }
  if (auto settled = await_settled(it); !settled) return settled;
  auto done = only_success(it.qmp->call("cont"));
  if (done || done.error().message.find("Resetting") == std::string::npos) return done;
  return fail(fault::wrong_state, "The virtual machine's vCPU has failed; restart it with --force");
}

} // namespace troupe::qemu

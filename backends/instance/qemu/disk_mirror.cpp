#include "backends/instance/qemu/disk_mirror.hpp"

#include "backends/instance/qemu/machine_state.hpp"
#include "backends/instance/qemu/qmp_values.hpp"
#include "messages/try.hpp"

namespace troupe::qemu {
namespace {

constexpr std::string_view job_prefix = "mirror", target_prefix = "far-";
constexpr std::chrono::milliseconds mirror_report_period{500};
constexpr std::chrono::seconds mirror_stall_timeout{120};

std::string mirror_job(size_t number) { return std::string{job_prefix} + std::to_string(number); }

/// The bytes that each mirror has copied, by its job.
std::map<std::string, int64_t> running_mirrors(machine& it) {
  std::map<std::string, int64_t> out;
  for (const auto& job : it.qmp->call("query-block-jobs").value_or(json::array()))
    if (auto name = text_of(job, "device"); name.starts_with(job_prefix)) out[name] = number_of(job, "offset");
  return out;
}

tl::unexpected<error> mirror_failed() {
  return fail(fault::backend_failed, "The virtual machine's disk could not be sent completely");
}

} // namespace

std::string mirror_target(size_t number) { return std::string{target_prefix} + std::to_string(number); }

outcome<void> start_mirror(machine& it, size_t number, const std::string& device, uint64_t bytes_per_second) {
  it.jobs->forget(mirror_job(number));
  json job{{"job-id", mirror_job(number)},
           {"device", drive_node(device)},
           {"target", mirror_target(number)},
           {"sync", "full"},
           {"speed", bytes_per_second},
           {"copy-mode", "write-blocking"}}; // however much the guest writes, it comes to an end
  return only_success(it.qmp->call("blockdev-mirror", job));
}

outcome<void> await_mirrors(machine& it, size_t count, const machine_states::moved_bytes& moved) {
  int64_t known = 0;
  auto since = std::chrono::steady_clock::now();
  for (size_t number = 0; number < count;) {
    auto state = it.jobs->await(mirror_job(number), {"ready", "aborting", "concluded"}, mirror_report_period);
    auto now = std::chrono::steady_clock::now();
    int64_t bytes = 0;
    for (auto& [job, offset] : running_mirrors(it)) bytes += offset;
    if (bytes > known) {
      if (moved) moved(static_cast<uint64_t>(bytes - known));
      known = bytes;
      since = now;
    }
    if (state == "ready") ++number;
    if (!state.empty() && state != "ready") return mirror_failed();
    if (it.qmp->over()) return fail(fault::wrong_state, "The virtual machine is not running");
    if (now - since > mirror_stall_timeout) return fail(fault::timed_out, "The virtual machine's disk cannot be sent");
  }
  return {};
}

outcome<void> finish_mirrors(machine& it, size_t count) {
  for (size_t number = 0; number < count; ++number)
    if (!it.qmp->call("block-job-cancel", {{"device", mirror_job(number)}})) return mirror_failed();
  for (size_t number = 0; number < count; ++number)
    if (it.jobs->await(mirror_job(number), {"aborting", "concluded"}, mirror_stall_timeout) != "concluded")
      return mirror_failed();
  return {};
}

void cancel_mirrors(machine& it) {
  for (auto& [job, offset] : running_mirrors(it)) it.qmp->post("block-job-cancel", {{"device", job}, {"force", true}});
}

void clear_mirrors(machine& it) {
  auto jobs = running_mirrors(it);
  if (!jobs.empty()) cancel_mirrors(it);
  for (auto& [job, offset] : jobs) it.jobs->await(job, {"concluded"}, mirror_stall_timeout);
  for (const auto& node : it.qmp->call("query-named-block-nodes", {{"flat", true}}).value_or(json::array()))
    if (auto name = text_of(node, "node-name"); name.starts_with(target_prefix))
      it.qmp->post("blockdev-del", {{"node-name", name}});
}

} // namespace troupe::qemu

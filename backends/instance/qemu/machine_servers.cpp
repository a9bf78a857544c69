#include "backends/instance/qemu/machine_servers.hpp"

#include "backends/instance/qemu/helper/start_order.hpp"
#include "backends/instance/qemu/launch.hpp"
#include "backends/instance/sockets.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <cerrno>
#include <fcntl.h>
#include <filesystem>

namespace troupe::qemu {
namespace {

outcome<unique_fd> start_tpm(const share_host& host, const tpm_plan& plan, const id_range& ids) {
  auto refused = [&plan](const error& why) { return fail(why.code, "Device \"" + plan.device + "\": " + why.message); };
  std::error_code problem;
  std::filesystem::create_directories(plan.folder, problem);
  if (problem) return refused({fault::backend_failed, "cannot create " + plan.folder + ": " + problem.message()});
  unique_fd folder{::open(plan.folder.c_str(), O_PATH | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)};
  if (!folder) return refused(fail_errno(errno, "cannot open " + plan.folder).value());
  auto sockets = make_socket_pair();
  if (!sockets) return refused(sockets.error());
  std::vector<std::string> command{tpm_program,  "socket",
                                   "--tpm2",     "--terminate",
                                   "--tpmstate", "dir=/tmp,mode=0600",
                                   "--ctrl",     "type=unixio,clientfd=" + std::to_string(first_descriptor)};
  auto flags = hand_over_directory(folder, ids);
  if (!flags) return refused(flags.error());
  auto done = start_server(host, command, *flags, ids, std::move(folder), std::move(sockets->theirs));
  if (!done) return refused(done.error());
  return std::move(sockets->ours);
}

} // namespace

outcome<void> start_servers(machine_ends& ends, const share_host& host, const boot_plan& plan) {
  for (const auto& each : plan.mounts) {
    auto share = start_share(host, each, plan.ids);
    if (!share) return tl::unexpected{share.error()};
    if (*share) ends.shares.push_back(std::move(**share));
  }
  if (!plan.tpm) return {};
  auto tpm = start_tpm(host, *plan.tpm, plan.ids);
  if (!tpm) return tl::unexpected{tpm.error()};
  ends.tpm = std::move(*tpm);
  return {};
}

outcome<void> move_tpm(const share_host& host, const tpm_plan& plan, const id_range& ids, pid_t process) {
  auto directory = TRY(open_path(plan.folder, O_PATH | O_DIRECTORY | O_NOFOLLOW));
  auto mounts = TRY(open_path("/proc/" + std::to_string(process) + "/ns/mnt", O_RDONLY));
  auto flags = TRY(hand_over_directory(directory, ids));
  TRY(start_server(host, {tpm_program}, flags, ids, std::move(directory), std::move(mounts), "reshare"));
  return {};
}

std::vector<unique_fd> outputs_of(machine_ends& ends) {
  std::vector<unique_fd> out;
  for (auto& share : ends.shares) out.push_back(std::move(share.output));
  return out;
}

std::string failed_server(std::string_view complaint, const std::vector<unique_fd>& outputs) {
  if (complaint.find("vhost") == std::string_view::npos) return {};
  for (const auto& output : outputs)
    if (auto said = last_words(output); said.find("rror") != std::string::npos) return "; virtiofsd: " + said;
  return {};
}

} // namespace troupe::qemu

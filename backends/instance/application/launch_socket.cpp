#include "backends/instance/application/launch_socket.hpp"

#include "backends/image/helper_call.hpp"
#include "backends/instance/application/launch_paths.hpp"
#include "backends/instance/frame.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <algorithm>
#include <filesystem>
#include <poll.h>
#include <sys/stat.h>
#include <sys/un.h>

namespace troupe {
namespace {

constexpr const char* socket_name = "/.launch";
constexpr int connect_milliseconds = 60'000;
constexpr timeval launch_patience{600, 0}; // it may have to fill volumes

outcome<unique_fd> listen_in(const std::string& directory) {
  auto opened = TRY(open_path(directory, O_PATH | O_DIRECTORY)); // the path may be too long for an address
  sockaddr_un address{AF_UNIX};
  ("/proc/self/fd/" + std::to_string(opened.get()) + socket_name).copy(address.sun_path, sizeof address.sun_path - 1);
  ::unlink(address.sun_path);
  unique_fd out{::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
  if (!out || ::bind(out.get(), reinterpret_cast<sockaddr*>(&address), sizeof address) != 0 ||
      ::chmod(address.sun_path, 0666) != 0 || ::listen(out.get(), 1) != 0)
    return fail_errno(errno, "Cannot create the socket for the application's start");
  return out;
}

bool hides_launcher(const mount_plan& disk) {
  auto path = std::filesystem::path{disk.path + '/'}.lexically_normal().string();
  return path == "/dev/" || path.starts_with(launch::own_directory);
}

} // namespace

outcome<launch_socket> launch_socket::open(boot_plan& plan) {
  if (plan.ids.size == 0)
    return fail(fault::unsupported, "An application container cannot be privileged; unset security.privileged");
  if (auto disk = std::ranges::find_if(plan.mounts, hides_launcher); disk != plan.mounts.end())
    return fail(fault::invalid,
                "Device \"" + disk->device + "\": an application container cannot have a disk at " + disk->path);
  launch_socket out;
  out.listener_ = TRY(listen_in(plan.log_dir));
  auto program = TRY(helper_program("troupe-launch"));
  plan.mounts.push_back({.device = "launcher", .source = program, .path = launch::program_path, .readonly = true});
  plan.mounts.push_back({.device = "launcher", .source = plan.log_dir + socket_name, .path = launch::socket_path});
  plan.is_application = true;
  return out;
}

outcome<void> launch_socket::launch(const message<schema::ApplicationLaunch>& what,
                                    const boot_result& container) const {
  pollfd first[] = {{listener_.get(), POLLIN, 0}, {container.leader_pidfd.get(), POLLIN, 0}};
  ::poll(first, std::size(first), connect_milliseconds);
  unique_fd launcher{::accept4(listener_.get(), nullptr, nullptr, SOCK_CLOEXEC)};
  if (!launcher) return fail(fault::backend_failed, "The container has not started troupe-launch; see troupe logs");
  for (int option : {SO_RCVTIMEO, SO_SNDTIMEO})
    ::setsockopt(launcher.get(), SOL_SOCKET, option, &launch_patience, sizeof launch_patience);
  TRY(send_message(launcher.get(), what));
  std::string reply(1000, '\0');
  auto size = ::recv(launcher.get(), reply.data(), reply.size(), MSG_WAITALL);
  if (size < 0 && errno == EAGAIN) return fail(fault::timed_out, "The application did not start within ten minutes");
  if (size <= 0) return fail(fault::backend_failed, "The container ended before its application started");
  reply.resize(static_cast<size_t>(size));
  if (reply == std::string{launch::ready_mark}) return {};
  std::erase_if(reply, [](unsigned char c) { return c < ' ' || c > '~'; });
  return fail(fault::backend_failed, reply);
}

} // namespace troupe

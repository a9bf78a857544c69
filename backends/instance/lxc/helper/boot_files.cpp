#include "backends/instance/lxc/helper/boot_files.hpp"

#include "backends/instance/helper/answer.hpp"
#include "backends/instance/helper/confined.hpp"
#include "backends/instance/lxc/helper/isolation.hpp"
#include "messages/config_map.hpp"
#include "messages/descriptors.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <array>
#include <cerrno>
#include <csignal>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>

namespace troupe::lxc {
namespace {

using namespace files;
using boot_files = capnp::List<schema::StartJob::BootFile>::Reader;

/// A template never changes the mode of what is there, and is never written into anything but a regular file.
outcome<void> write_boot_file(int root, int proc, schema::StartJob::BootFile::Reader file) {
  auto path = text(file.getPath());
  auto parts = TRY(split(path));
  auto directory = make_directories(root, parts.parent);
  if (!directory) return tl::unexpected{directory.error()};
  unique_fd target;
  if (auto there = open_confined(root, path, O_PATH)) {
    struct stat st {};
    if (file.getCreateOnly()) return {};
    if (::fstat(there.get(), &st) < 0 || !S_ISREG(st.st_mode))
      return fail(fault::wrong_state, "The template's target is not a regular file: " + path);
    target = reopen(proc, there.get(), O_WRONLY | O_TRUNC);
  } else {
    target = open_confined(root, path, O_WRONLY | O_CREAT | O_NONBLOCK, 0644);
  }
  if (!target) return fail_errno(errno, "Cannot write the template " + path);
  return write_all(target.get(), {file.getContent().asChars().begin(), file.getContent().size()}, path);
}

outcome<void> write_confined(const root_view& view, boot_files files, pid_t job) {
  auto proc = TRY(own_descriptors());
  auto root = TRY(change_root(view.path));
  file_identity as_owner{view.owner};
  ::prctl(PR_SET_PDEATHSIG, SIGKILL); // a change of ids clears it
  if (::getppid() != job) ::_exit(1);
  ::umask(022);
  for (auto file : files) TRY(write_boot_file(root.get(), proc.get(), file));
  return {};
}

outcome<void> receive_result(int socket) {
  auto said = receive_frame(socket);
  if (!said) return fail(fault::backend_failed, "The process that writes the templates ended without an answer");
  return answer::from_bytes(said->bytes).read([](schema::HelperAnswer::Reader a) -> outcome<void> {
    if (!a.isError()) return {};
    return fail(static_cast<fault>(a.getError().getCode()), text(a.getError().getMessage()));
  });
}

} // namespace

outcome<void> write_boot_files(const root_view& view, boot_files files) {
  if (files.size() == 0) return {};
  auto [ours, theirs] = TRY(make_socket_pair());
  auto job = ::getpid();
  auto writer = ::fork();
  if (writer < 0) return fail_errno(errno, "Cannot start the process that writes the templates");
  if (writer == 0) {
    std::array keep{theirs.get()};
    close_all_except(keep);
    auto done = write_confined(view, files, job);
    ::_exit(send_message(theirs.get(), done ? done_answer() : error_answer(done.error())) ? 0 : 1);
  }
  theirs.reset();
  auto done = receive_result(ours.get());
  while (::waitpid(writer, nullptr, 0) < 0 && errno == EINTR) {
  }
  return done;
}

} // namespace troupe::lxc

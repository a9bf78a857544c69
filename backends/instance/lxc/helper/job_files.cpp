#include "backends/instance/helper/file_service.hpp"
#include "backends/instance/helper/user_namespace.hpp"
#include "backends/instance/lxc/helper/isolation.hpp"
#include "backends/instance/lxc/helper/jobs.hpp"
#include "backends/instance/lxc/helper/leader.hpp"
#include "backends/instance/lxc/helper/root_view.hpp"
#include "messages/try.hpp"

#include <cerrno>
#include <fcntl.h>
#include <grp.h>
#include <sched.h>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe::lxc {
namespace {

/// A running instance that this job has entered.
struct visited {
  unique_fd leader;
  opened_root root;
};

/// As whoever enters now finds it: its init may have another root than before.
outcome<void> look_around(visited& at, int more_spaces = 0) {
  if (::setns(at.leader.get(), CLONE_NEWNS | more_spaces) < 0) {
    if (errno == ESRCH) return fail(fault::wrong_state, "The instance is not running any more");
    return fail_errno(errno, "Cannot enter the instance's mounts");
  }
  at.root.directory = unique_fd{::open("/", O_PATH | O_DIRECTORY | O_CLOEXEC)};
  if (!at.root.directory) return fail_errno(errno, "Cannot open the instance's root");
  return {};
}

outcome<void> become_guest_root() {
  if (::setgroups(0, nullptr) == 0 && ::setresgid(0, 0, 0) == 0 && ::setresuid(0, 0, 0) == 0) return {};
  return fail_errno(errno, "Cannot become the instance's root");
}

outcome<visited> enter_running(schema::FileJob::Reader request) {
  auto ids = request.getRoot().getIdCount();
  auto proc = own_descriptors();
  if (!proc) return tl::unexpected{proc.error()};
  visited result;
  result.root.proc = std::move(*proc);
  result.root.ids = ids;
  auto leader = open_leader(request.getLeader(), request.getRoot().getHostId(), ids);
  if (!leader) return tl::unexpected{leader.error()};
  result.leader = std::move(*leader);
  if (auto entered = look_around(result, ids > 0 ? CLONE_NEWUSER : 0); !entered) return tl::unexpected{entered.error()};
  if (ids > 0) TRY(become_guest_root());
  return result;
}

/// Entering takes longer than a small file. So who is inside stays there for a while, for the next one.
outcome<void> serve_running(const job_context& job, schema::FileJob::Reader request) {
  auto inside = enter_running(request);
  if (!inside) return tl::unexpected{inside.error()};
  auto done = serve_file(job.socket, inside->root, request);
  if (request.isSftp()) return done;
  while (done) {
    auto next = await_request(job.socket, inside->leader);
    if (!next) return {};
    done = message<schema::HelperJob>::from_bytes(next->bytes).read([&](schema::HelperJob::Reader r) {
      ::alarm(r.getSeconds());
      return look_around(*inside).and_then([&] { return serve_file(job.socket, inside->root, r.getFile()); });
    });
  }
  return done;
}

/// A tree that is shifted on disk is served from a user namespace with the disk's map.
outcome<opened_root> open_stopped(const job_context& job, schema::FileJob::Reader request) {
  auto stored = request.getRoot();
  auto view = TRY(assemble_for_files(job.stage, stored, !request.isRead()));
  if (request.isWrite() || request.isRemove()) // who only reads, by SFTP, may do so on a full disk
    TRY(check_writable(job.stage, stored, view));
  auto users = TRY(stored.getShifted() ? open_user_namespace(maps_of(stored)) : unique_fd{});
  auto proc = TRY(own_descriptors());
  auto root = TRY(change_root(view.path));
  if (users) {
    if (::setns(users.get(), CLONE_NEWUSER) < 0) return fail_errno(errno, "Cannot enter the volume's user namespace");
    TRY(become_guest_root());
  }
  return opened_root{std::move(root), std::move(proc), stored.getIdCount()};
}

} // namespace

outcome<void> run_file(job_context& job, schema::FileJob::Reader request) {
  ::umask(0);
  if (request.getLeader() > 0) return serve_running(job, request);
  auto root = open_stopped(job, request);
  if (!root) return tl::unexpected{root.error()};
  return serve_file(job.socket, *root, request);
}

} // namespace troupe::lxc

// troupe-skopeo: runs skopeo as the owner of a directory that this user could not reach by its path. Started by the
// daemon only (skopeo.cpp):
//   troupe-skopeo PARENT_PID DIRECTORY FILE_BYTES_MAX PROGRAM ARGUMENT...
#include "backends/helper/confinement.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <cstdio>
#include <sched.h>
#include <sys/mount.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe::confinement {
namespace {

constexpr const char* home = "/dev/shm"; // exists everywhere, and has nothing that skopeo reads

outcome<void> run_skopeo(int count, char** words) {
  pid_t parent = 0;
  rlim_t bytes = 0;
  struct stat directory {};
  if (count < 5 || !parse_into(words[1], parent) || stat(words[2], &directory) != 0 || !parse_into(words[3], bytes))
    return fail(fault::invalid, "troupe-skopeo is started by the daemon only");
  TRY(check(unshare(CLONE_NEWNS) == 0 && mount(nullptr, "/", nullptr, MS_REC | MS_SLAVE, nullptr) == 0,
            "mount namespace"));
  TRY(check(mount(words[2], home, nullptr, MS_BIND, nullptr) == 0 && chdir(home) == 0, "working directory"));
  const rlimit file_size{bytes, bytes};
  TRY(check(setrlimit(RLIMIT_FSIZE, &file_size) == 0 && prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) == 0, "limits"));
  TRY(drop_rights(directory.st_uid, directory.st_gid, {}, after_exec::lose_capabilities));
  TRY(die_with(parent));
  for (const char* name : {"HOME", "TMPDIR", "XDG_RUNTIME_DIR"}) setenv(name, home, 1);
  execv(words[4], words + 4);
  return fail_errno(errno, "Cannot run skopeo");
}

} // namespace
} // namespace troupe::confinement

int main(int count, char** words) {
  std::fprintf(stderr, "%s\n", troupe::confinement::run_skopeo(count, words).error().message.c_str());
  return 1;
}

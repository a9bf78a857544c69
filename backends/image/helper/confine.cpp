#include "backends/image/helper/confine.hpp"

#include "backends/host/nfs.hpp"
#include "backends/image/helper/codec_threads.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <algorithm>
#include <fcntl.h>
#include <linux/capability.h>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe::unpack {
namespace {

using namespace confinement;

constexpr uid_t nobody_else = 4294967040;              // far above any range that is ever mapped or handed out
constexpr rlim_t files_max = 512, files_of_a_tree = 4; // one is open for each directory on the way down
constexpr rlim_t threads_of_all_helpers = 8192;

outcome<unique_fd> copy_tree(const unique_fd& directory, bool read_only) {
  return copy_mount(directory.get(), "", data_attributes | (read_only ? MOUNT_ATTR_RDONLY : 0));
}

/// Mounts a read-only overlay at `name` in the working directory, and detaches its two layers.
outcome<void> mount_overlay(const unique_fd& root, const std::string& name, unique_fd upper, unique_fd lower) {
  auto upper_name = name + "u", lower_name = name + "l", options = "lowerdir=" + upper_name + ":" + lower_name;
  TRY(attach(root, {"/" + upper_name, std::move(upper)}));
  TRY(attach(root, {"/" + lower_name, std::move(lower)}));
  TRY(check(mkdir(name.c_str(), 0700) == 0, "mkdir"));
  constexpr auto flags = MS_RDONLY | MS_NOSUID | MS_NODEV | MS_NOEXEC;
  TRY(check(mount("overlay", name.c_str(), "overlay", flags, options.c_str()) == 0, "overlay"));
  return check(umount2(upper_name.c_str(), MNT_DETACH) == 0 && umount2(lower_name.c_str(), MNT_DETACH) == 0, "umount");
}

/// The trees become /0, /1 and so on. Closes their descriptors, which would lead back into the host's tree.
outcome<std::vector<unique_fd>> enter_trees(std::vector<visible_tree> trees, tree_access how) {
  auto root = TRY(new_mount("tmpfs", {{"size", "4k"}}, data_attributes));
  for (auto& each : trees) {
    each.dir = TRY(copy_tree(each.dir, each.only_read || how == tree_access::read));
    if (each.lower) each.lower = TRY(copy_tree(each.lower, how == tree_access::read));
  }
  auto mount_trees = [&]() -> outcome<void> {
    for (size_t i = 0; i < trees.size(); ++i) {
      auto name = std::to_string(i);
      auto dir = std::move(trees[i].dir), lower = std::move(trees[i].lower);
      TRY(lower ? mount_overlay(root, name, std::move(dir), std::move(lower))
                : attach(root, {"/" + name, std::move(dir)}));
    }
    return {};
  };
  TRY(enter_root(root, {}, mount_trees));
  std::vector<unique_fd> out;
  for (size_t i = 0; i < trees.size(); ++i)
    out.push_back(TRY(open_path("/" + std::to_string(i), O_RDONLY | O_DIRECTORY)));
  return out;
}

// trusted.* attributes need CAP_SYS_ADMIN. The seccomp filter allows none of the other calls that it would unlock.
outcome<void> drop_rights_for(tree_access how, file_identity files) {
  auto keep = [files](std::initializer_list<int> capabilities) {
    return drop_rights(nobody_else, nobody_else, capabilities, after_exec::lose_capabilities, files);
  };
  switch (how) {
    case tree_access::read:
      return keep({CAP_DAC_READ_SEARCH, CAP_SYS_ADMIN});
    case tree_access::write:
      return keep({CAP_CHOWN, CAP_DAC_OVERRIDE, CAP_FOWNER, CAP_FSETID, CAP_SETFCAP, CAP_SYS_ADMIN});
    case tree_access::restore:
    case tree_access::receive:
      break;
  }
  return keep({CAP_CHOWN, CAP_DAC_OVERRIDE, CAP_FOWNER, CAP_FSETID, CAP_SETFCAP, CAP_MKNOD, CAP_SYS_ADMIN});
}

} // namespace

outcome<std::vector<unique_fd>> confine(std::vector<visible_tree> trees, tree_access how, uint64_t bytes_max,
                                        codec_threads* threads) {
  umask(0);
  const pid_t parent = getppid();
  auto roots = TRY(enter_trees(std::move(trees), how));
  TRY(limit({.file_size = bytes_max,
             .files = files_max + files_of_a_tree * roots.size(),
             .processes = threads ? threads_of_all_helpers : 0}));
  // Root's file system ID adds nothing to these capabilities: a reader's trees are read-only, and nothing else is
  // visible.
  bool on_nfs = std::ranges::any_of(roots, [](auto& root) { return is_on_nfs(root.get()); });
  TRY(drop_rights_for(how, on_nfs ? file_identity::root : file_identity::own));
  TRY(die_with(parent));
  if (threads) TRY(threads->start());
  if (threads && how != tree_access::read)
    TRY(threads->files.start(1, 2, [how] { return allow_file_calls_only(how); }));
  TRY(allow_file_calls_only(how));
  return roots;
}

} // namespace troupe::unpack

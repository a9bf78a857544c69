#include "backends/storage/btrfs/btrfs_subvolumes.hpp"
#include "backends/storage/tree_walk.hpp"
#include "backends/storage/volume_tree.hpp"
#include "tests/backends/storage/pool_fixture.hpp"

#include <climits>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/xattr.h>

using namespace troupe;

namespace {

unique_fd open_path(const std::string& path) {
  unique_fd fd{open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
  REQUIRE(fd);
  return fd;
}

// The directory `levels` below `path`, each called "level". Missing ones are created if `create` says so.
unique_fd descend(const std::string& path, int levels, bool create) {
  auto at = open_path(path);
  for (int level = 0; at && level < levels; ++level) {
    if (create) mkdirat(at.get(), "level", 0750);
    at = unique_fd{open_below(at.get(), "level", O_RDONLY)};
  }
  REQUIRE(at);
  return at;
}

std::string below(const unique_fd& directory, const char* name) {
  return "/proc/self/fd/" + std::to_string(directory.get()) + '/' + name;
}

struct stat facts_of(const std::string& path) {
  struct stat found;
  REQUIRE(lstat(path.c_str(), &found) == 0);
  return found;
}

struct few_descriptors {
  rlimit before{};
  few_descriptors() {
    getrlimit(RLIMIT_NOFILE, &before);
    rlimit few{count_in("/proc/self/fd") + 80, before.rlim_max};
    REQUIRE(setrlimit(RLIMIT_NOFILE, &few) == 0);
  }
  ~few_descriptors() { setrlimit(RLIMIT_NOFILE, &before); }
};

} // namespace

TEST_CASE("a tree far deeper than PATH_MAX is measured, copied and removed with few descriptors", "[storage][tree]") {
  constexpr int depth = 3000;
  scratch_folder scratch;
  auto from = scratch.path() + "/from", to = scratch.path() + "/to";
  std::filesystem::create_directory(from);
  auto bottom = descend(from, depth, true), middle = descend(from, 1500, false);
  auto empty = must(tree_usage(open_path(from).get()));
  write_text(below(bottom, "file"), std::string(1 << 20, 'x'));
  // Entries on both sides of the way down, and links in both directions between deep directories.
  for (const char* name : {"a", "m", "z"}) {
    REQUIRE(mkdirat(middle.get(), name, 0700) == 0);
    REQUIRE(link(below(bottom, "file").c_str(), (below(middle, name) + "/same").c_str()) == 0);
  }
  few_descriptors limit;
  auto grown = must(tree_usage(open_path(from).get())) - empty;
  CHECK(grown >= 1 << 20);
  CHECK(grown < 2 << 20);
  must(copy_tree(from, to));
  auto copied_bottom = descend(to, depth, false), copied_middle = descend(to, 1500, false);
  CHECK(read_text(below(copied_bottom, "file")) == std::string(1 << 20, 'x'));
  CHECK(facts_of(below(copied_bottom, "file")).st_nlink == 4);
  CHECK(facts_of(below(copied_middle, "z/same")).st_ino == facts_of(below(copied_bottom, "file")).st_ino);
  CHECK((facts_of(below(copied_middle, ".")).st_mode & 07777) == 0750);
  must(remove_tree(open_path(scratch.path()).get(), "to"));
  CHECK_FALSE(is_there(to));
}

TEST_CASE("a walk does not follow a deep directory that was moved", "[storage][tree]") {
  scratch_folder scratch;
  auto bottom = descend(scratch.path(), 100, true), parent = descend(scratch.path(), 90, false);
  write_text(below(bottom, "last"), "");
  auto walked = walk_tree(open_path(scratch.path()), [&](const tree_entry& entry) -> outcome<unique_fd> {
    if (std::string_view{entry.name} != "last") return unique_fd{open_below(entry.parent, entry.name, O_RDONLY)};
    REQUIRE(rename(below(parent, "level").c_str(), (scratch.path() + "/moved").c_str()) == 0);
    return unique_fd{};
  });
  CHECK(fault_of(walked) == fault::busy);
}

TEST_CASE("a copy keeps extended attributes of every namespace and file type", "[storage][tree]") {
  scratch_folder scratch;
  auto from = scratch.path() + "/from", to = scratch.path() + "/to";
  std::filesystem::create_directories(from + "/directory");
  write_text(from + "/file", "text");
  std::filesystem::create_symlink("file", from + "/link");
  REQUIRE(mkfifo((from + "/fifo").c_str(), 0600) == 0);
  const std::string names[] = {"/.", "/directory", "/file", "/link", "/fifo"};
  for (auto& name : names)
    for (const char* attribute : {"security.NTACL", "trusted.note", "trusted.troupe.maker"})
      REQUIRE(lsetxattr((from + name).c_str(), attribute, name.data(), name.size(), 0) == 0);
  must(copy_tree(from, to));
  for (auto& name : names) {
    char value[32];
    for (const char* attribute : {"security.NTACL", "trusted.note"}) {
      auto size = lgetxattr((to + name).c_str(), attribute, value, sizeof value);
      REQUIRE(size > 0);
      CHECK(std::string(value, static_cast<size_t>(size)) == name);
    }
    CHECK(lgetxattr((to + name).c_str(), "trusted.troupe.maker", value, sizeof value) < 0);
  }
}

TEST_CASE("the threads of a copy complete each file, and their errors fail it", "[storage][tree]") {
  scratch_folder scratch;
  auto from = scratch.path() + "/from", to = scratch.path() + "/to", small = scratch.path() + "/small";
  auto name_of = [](size_t i) { return "/" + std::to_string(i % 7) + "/" + std::to_string(i); };
  auto content_of = [](size_t i) {
    return std::string(i % 50 == 0 ? 600'000 + i : i * 13, static_cast<char>('a' + i % 26));
  };
  constexpr size_t files = 300;
  for (size_t i = 0; i < files; ++i) {
    auto path = from + name_of(i);
    std::filesystem::create_directories(std::filesystem::path{path}.parent_path());
    write_text(path, content_of(i));
    REQUIRE(chown(path.c_str(), i, i + 1) == 0);
    REQUIRE(chmod(path.c_str(), 04700 + i % 64) == 0);
    if (i % 9 == 0) REQUIRE(link(path.c_str(), (path + ".link").c_str()) == 0);
  }
  must(copy_tree(from, to));
  for (size_t i = 0; i < files; ++i) {
    auto original = facts_of(from + name_of(i)), copy = facts_of(to + name_of(i));
    auto summary = [](const struct stat& of) {
      return std::tuple{of.st_mode, of.st_uid, of.st_gid, of.st_nlink, of.st_mtim.tv_nsec};
    };
    CHECK(summary(copy) == summary(original));
    CHECK((read_text(to + name_of(i)) == content_of(i)));
  }
  std::filesystem::create_directory(small);
  REQUIRE(mount("tmpfs", small.c_str(), "tmpfs", 0, "size=4m") == 0);
  auto copied = copy_tree(from, small);
  CHECK(umount(small.c_str()) == 0); // no file is still open
  REQUIRE_FALSE(copied.has_value());
  CHECK(copied.error().message.ends_with("No space left on device"));
}

TEST_CASE("a copy to another pool keeps nested subvolumes where that is btrfs", "[storage][tree]") {
  pool_fixture from{"btrfs"}, to{GENERATE("btrfs", "dir")};
  must(from.driver->create());
  must(to.driver->create());
  must(from.driver->create_volume(c1));
  auto outer = in(*from.driver, c1) + "/rootfs/outer";
  must(make_subvolume(outer));
  must(make_subvolume(outer + "/inner"));
  write_text(outer + "/file", "text");
  REQUIRE(setxattr((outer + "/file").c_str(), "btrfs.compression", "zstd", 4, 0) == 0); // ext4 has no such attribute
  REQUIRE(chown(outer.c_str(), 7, 8) == 0);
  REQUIRE(set_read_only(open_path(outer).get(), true));
  must(copy_between(*from.driver, c1, *to.driver, c2));
  auto copy = in(*to.driver, c2) + "/rootfs/outer";
  bool btrfs = is_on_btrfs(open_path(copy).get());
  CHECK(read_text(copy + "/file") == "text");
  CHECK(facts_of(copy).st_uid == 7);
  CHECK(is_subvolume(open_path(copy).get()) == btrfs);
  CHECK(is_read_only(open_path(copy).get()) == btrfs);
  CHECK(is_subvolume(open_path(copy + "/inner").get()) == btrfs);
  CHECK_FALSE(is_read_only(open_path(copy + "/inner").get()));
  must(to.driver->destroy_volume(c2));
  must(to.driver->empty_trash());
  CHECK(count_in(to.directory() + "/.trash") == 0);
}

TEST_CASE("subvolumes at any depth are removed, and no snapshot silently lacks one", "[storage][tree]") {
  pool_fixture pool{"btrfs"};
  auto& driver = *pool.driver;
  must(driver.create());
  must(driver.create_volume(c1));
  auto root = in(driver, c1) + "/rootfs";
  // The removal keeps 64 directories open. At each level around that, a subvolume holds one beyond the kernel's paths.
  for (int level = 59; level < 65; ++level) {
    auto parent = descend(root, level, true);
    must(make_subvolume(parent.get(), "outer"));
    auto bottom = descend(below(parent, "outer"), 700, true);
    must(make_subvolume(bottom.get(), "inner"));
    REQUIRE(set_read_only(open_path(below(bottom, "inner")).get(), true));
  }
  auto refused = driver.clone_volume(c1, c2);
  CHECK(fault_of(refused) == fault::too_large);
  must(driver.destroy_volume(c1));
  must(driver.empty_trash());
  CHECK(count_in(pool.directory() + "/.trash") == 0);
  CHECK(count_in(pool.directory() + "/.incomplete") == 0);
}

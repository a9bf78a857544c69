#include "backends/storage/btrfs/btrfs_subvolumes.hpp"
#include "backends/storage/ids/disk_ids.hpp"
#include "backends/storage/ids/id_marker.hpp"
#include "tests/backends/storage/pool_fixture.hpp"

#include <csignal>
#include <linux/capability.h>
#include <linux/fs.h>
#include <linux/posix_acl.h>
#include <numeric>
#include <random>
#include <sys/ioctl.h>
#include <sys/ptrace.h>
#include <sys/wait.h>
#include <sys/xattr.h>

using namespace troupe;

namespace {

id_maps maps_at(uint32_t host, uint32_t count = 65536) {
  auto map = "0 " + std::to_string(host) + ' ' + std::to_string(count) + '\n';
  return {map, map};
}

/// A volume on a file system of its own.
struct test_volume {
  explicit test_volume(const char* type, bool custom = false) : is_custom{custom} {
    REQUIRE(mkdir(path.c_str(), 0700) == 0);
    REQUIRE(mount("ids", path.c_str(), type, 0, nullptr) == 0);
    if (!is_custom) REQUIRE(mkdir(top.c_str(), 0755) == 0);
  }
  outcome<bool> prepare(const id_maps& maps, const shift_conditions& conditions = {}) const {
    return prepare_disk_ids(path, is_custom, maps, conditions);
  }
  std::string idmap() const { return must(read_disk_idmap(path, is_custom)); }
  void mark(const id_maps& maps) const { must(write_disk_idmap(path, is_custom, idmap_json(maps))); }

  scratch_folder scratch;
  bool is_custom;
  std::string path = scratch.path() + "/volume", top = is_custom ? path : path + "/rootfs";
};

uid_t owner_of(const std::string& path) {
  struct stat facts;
  REQUIRE(lstat(path.c_str(), &facts) == 0);
  return facts.st_uid;
}

void add_file(const std::string& path, uid_t owner) {
  write_text(path, "x");
  REQUIRE(chown(path.c_str(), owner, owner) == 0);
}

// ---- The property test's model. IDs are the guest's, and a map is the list of their host IDs.

constexpr uint32_t guest_ids = 8, uncovered_id = 77777;

struct model_map {
  std::vector<uint32_t> users, groups; // empty: not shifted

  static uint32_t at(const std::vector<uint32_t>& map, uint32_t id) { return id < map.size() ? map[id] : id; }
  id_maps maps() const {
    auto text = [](const std::vector<uint32_t>& map) {
      std::string out;
      for (size_t id = 0; id < map.size(); ++id) out += std::to_string(id) + ' ' + std::to_string(map[id]) + " 1\n";
      return out;
    };
    return {text(users), text(groups)};
  }
};

// The host IDs overlap those of every other map, and the guest's own. Root keeps its ID, so the tree stays shifted.
model_map random_map(std::mt19937& random) {
  auto one = [&] {
    std::vector<uint32_t> ids(guest_ids + 3);
    std::iota(ids.begin(), ids.end(), 3);
    std::shuffle(ids.begin() + 1, ids.end(), random);
    ids.resize(guest_ids);
    return ids;
  };
  return {one(), one()};
}

struct model_file {
  std::string path;
  mode_t mode;
  uint32_t uid, gid;
  std::optional<uint32_t> acl_id, default_acl_id, capability_root;
  std::string hard_link;
};

std::vector<model_file> random_tree(std::mt19937& random) {
  auto id = [&] { return random() % 10 == 0 ? uncovered_id : static_cast<uint32_t>(random() % guest_ids); };
  auto maybe = [&](bool possible) { return possible && random() % 2 ? std::optional{id()} : std::nullopt; };
  std::vector<model_file> files;
  std::vector<std::string> directories;
  for (int i = 0; i < 25; ++i) {
    constexpr mode_t types[] = {S_IFDIR, S_IFREG, S_IFREG, S_IFLNK, S_IFIFO};
    auto type = i == 0 ? mode_t{S_IFDIR} : types[random() % std::size(types)];
    auto somewhere = [&](const char* name) {
      return directories[random() % directories.size()] + name + std::to_string(i);
    };
    mode_t mode = type == S_IFLNK ? 0777 : 0750 | static_cast<mode_t>(random() % 8 << 9);
    files.push_back({i == 0 ? "" : somewhere("/f\n"), type | mode, id(), id(), maybe(type != S_IFLNK),
                     maybe(type == S_IFDIR), maybe(type == S_IFREG),
                     type != S_IFDIR && random() % 3 == 0 ? somewhere("/link") : ""});
    if (type == S_IFDIR) directories.push_back(files.back().path);
  }
  return files;
}

std::string words_to_bytes(const std::vector<uint32_t>& words) {
  return {reinterpret_cast<const char*>(words.data()), words.size() * sizeof words[0]};
}

std::map<std::string, std::string> attributes_of(const model_file& file, const model_map& map) {
  auto acl = [&](uint32_t id) {
    return words_to_bytes({2, ACL_USER_OBJ | 7 << 16, ~0u, ACL_USER | 4 << 16, map.at(map.users, id),
                           ACL_GROUP_OBJ | 5 << 16, ~0u, ACL_GROUP | 1 << 16, map.at(map.groups, id),
                           ACL_MASK | 5 << 16, ~0u, ACL_OTHER, ~0u});
  };
  std::map<std::string, std::string> out;
  if (file.acl_id) out[access_acl_name] = acl(*file.acl_id);
  if (file.default_acl_id) out[default_acl_name] = acl(*file.default_acl_id);
  if (!file.capability_root) return out;
  auto root = map.at(map.users, *file.capability_root);
  out[capability_name] = root == 0 ? words_to_bytes({VFS_CAP_REVISION_2 | 1, 1 << CAP_NET_RAW, 0, 0, 0})
                                   : words_to_bytes({VFS_CAP_REVISION_3 | 1, 1 << CAP_NET_RAW, 0, 0, 0, root});
  return out;
}

void create_tree(const std::string& top, const std::vector<model_file>& files, const model_map& map) {
  for (auto& file : files) {
    auto path = top + file.path;
    if (file.path.empty()) continue;
    REQUIRE((S_ISDIR(file.mode)   ? mkdir(path.c_str(), 0700)
             : S_ISLNK(file.mode) ? symlink("..", path.c_str())
                                  : mknod(path.c_str(), file.mode, 0)) == 0);
    if (!file.hard_link.empty()) REQUIRE(link(path.c_str(), (top + file.hard_link).c_str()) == 0);
  }
  for (auto& file : files) {
    auto path = top + file.path;
    REQUIRE(lchown(path.c_str(), map.at(map.users, file.uid), map.at(map.groups, file.gid)) == 0);
    if (!S_ISLNK(file.mode)) REQUIRE(chmod(path.c_str(), file.mode & 07777) == 0);
    for (auto& [name, value] : attributes_of(file, map))
      REQUIRE(lsetxattr(path.c_str(), name.c_str(), value.data(), value.size(), 0) == 0);
  }
}

void check_tree(const std::string& top, const std::vector<model_file>& files, const model_map& map) {
  ptrdiff_t names = 0;
  for (auto& file : files) {
    auto path = top + file.path;
    INFO(path);
    struct stat facts;
    REQUIRE(lstat(path.c_str(), &facts) == 0);
    REQUIRE(facts.st_mode == file.mode);
    REQUIRE(facts.st_uid == map.at(map.users, file.uid));
    REQUIRE(facts.st_gid == map.at(map.groups, file.gid));
    if (!file.hard_link.empty()) REQUIRE(facts.st_nlink == 2);
    std::map<std::string, std::string> found;
    for (auto* name : {access_acl_name, default_acl_name, capability_name}) {
      char value[256];
      if (auto size = lgetxattr(path.c_str(), name, value, sizeof value); size >= 0)
        found[name].assign(value, static_cast<size_t>(size));
    }
    REQUIRE(found == attributes_of(file, map));
    names += file.hard_link.empty() ? 1 : 2;
  }
  REQUIRE(std::distance(std::filesystem::recursive_directory_iterator{top}, {}) == names - 1);
}

/// Prepares the volume in a child process, which is killed after `steps` system call stops. False: it ended before.
bool prepare_until_killed(const test_volume& volume, const id_maps& maps, size_t steps) {
  auto child = fork();
  REQUIRE(child >= 0);
  if (child == 0) {
    if (ptrace(PTRACE_TRACEME, 0, nullptr, nullptr) != 0 || raise(SIGSTOP) != 0) _exit(2);
    _exit(volume.prepare(maps) ? 0 : 1);
  }
  int status = 0;
  while (waitpid(child, &status, 0) == child && WIFSTOPPED(status))
    steps-- > 0 ? ptrace(PTRACE_SYSCALL, child, nullptr, nullptr) : kill(child, SIGKILL);
  REQUIRE((WIFSIGNALED(status) ? WTERMSIG(status) == SIGKILL : WEXITSTATUS(status) == 0));
  return WIFSIGNALED(status);
}

} // namespace

TEST_CASE("a shift that is killed at any point ends with the right tree", "[ids]") {
  std::mt19937 random{test_seed()};
  INFO("seed " << test_seed());
  int half_done = 0;
  for (int round = 0; round < 30; ++round) {
    test_volume volume{"tmpfs", round % 2 == 1};
    auto files = random_tree(random);
    auto first = random_map(random), now = first;
    create_tree(volume.top, files, first);
    volume.mark(first.maps());
    for (auto& next : {random_map(random), first, model_map{}}) {
      for (int kills = 0; kills < 3 && prepare_until_killed(volume, next.maps(), random() % 2500); ++kills) {
        auto stored = read_disk_idmap(volume.path, volume.is_custom);
        if (!stored) REQUIRE(stored.error().code == fault::wrong_state);
        if (stored) REQUIRE((*stored == idmap_json(now.maps()) || *stored == idmap_json(next.maps())));
        half_done += stored ? 0 : 1;
      }
      REQUIRE(must(volume.prepare(next.maps())) == !next.users.empty());
      REQUIRE(volume.idmap() == idmap_json(next.maps()));
      check_tree(volume.top, files, next);
      now = next;
    }
    if (!volume.is_custom) CHECK(count_in(volume.path) == 1);
  }
  CHECK(half_done > 20);
}

TEST_CASE("an interrupted shift is finished before another begins", "[ids]") {
  std::mt19937 random{test_seed()};
  for (size_t steps = 0;; steps += 61) {
    test_volume volume{"tmpfs"};
    std::mt19937 same = random;
    auto files = random_tree(same);
    auto first = random_map(same), second = random_map(same);
    create_tree(volume.top, files, first);
    volume.mark(first.maps());
    bool killed = prepare_until_killed(volume, second.maps(), steps);
    REQUIRE(must(volume.prepare(first.maps())));
    check_tree(volume.top, files, first);
    if (!killed) break;
  }
}

TEST_CASE("a tree is shifted only where idmapped mounts are missing", "[ids]") {
  test_volume plain{"ramfs"};
  add_file(plain.top + "/file", 5);
  CHECK_FALSE(must(supports_idmapped_mounts(plain.path)));
  CHECK_FALSE(must(plain.prepare({})));
  CHECK(fault_of(plain.prepare(maps_at(100000), {.is_protected = true})) == fault::invalid);
  CHECK(fault_of(plain.prepare(maps_at(100000), {.make_exclusive = [] { return fail(fault::in_use, "Used"); }})) ==
        fault::in_use);
  CHECK(plain.idmap() == "[]");
  CHECK(count_in(plain.path) == 1);
  for (uint32_t host : {100000u, 100005u, 3u}) {
    CHECK(must(plain.prepare(maps_at(host))));
    CHECK(owner_of(plain.top) == host);
    CHECK(owner_of(plain.top + "/file") == host + 5);
  }
  add_file(plain.top + "/unseen", 5);
  CHECK(must(plain.prepare(maps_at(3))));
  CHECK(must(plain.prepare(maps_at(3, 1'000'000'000), {.is_protected = true}))); // no file changes
  CHECK(plain.idmap() == idmap_json(maps_at(3, 1'000'000'000)));
  CHECK(owner_of(plain.top + "/unseen") == 5);

  test_volume custom{"ramfs", true};
  CHECK(fault_of(custom.prepare(maps_at(100000))) == fault::unsupported);
  CHECK(owner_of(custom.top) == 0);
  CHECK(count_in(custom.path) == 0);
}

TEST_CASE("a shifted tree on a file system with idmapped mounts stays shifted while root keeps its ID", "[ids]") {
  scratch_folder scratch;
  auto& volume = scratch.path();
  REQUIRE(must(supports_idmapped_mounts(volume)));
  REQUIRE(mkdir((volume + "/rootfs").c_str(), 0755) == 0);
  auto file = volume + "/rootfs/file";
  add_file(file, 100007);
  CHECK_FALSE(must(prepare_disk_ids(volume, false, maps_at(100000))));
  must(write_disk_idmap(volume, false, idmap_json(maps_at(100000, 1'000'000'000))));
  CHECK(must(prepare_disk_ids(volume, false, maps_at(100000))));
  CHECK(owner_of(file) == 100007);

  // Neither a link nor a mount leads the shift out of the tree, and an immutable file does not stop it.
  add_file(volume + "/outside", 100007);
  REQUIRE(symlink("../outside", (volume + "/rootfs/link").c_str()) == 0);
  add_file(volume + "/rootfs/mounted", 0);
  REQUIRE(mount((volume + "/outside").c_str(), (volume + "/rootfs/mounted").c_str(), nullptr, MS_BIND, nullptr) == 0);
  unique_fd locked{open(file.c_str(), O_RDONLY | O_CLOEXEC)};
  int flags = 0;
  REQUIRE(ioctl(locked.get(), FS_IOC_GETFLAGS, &flags) == 0);
  flags |= FS_IMMUTABLE_FL;
  REQUIRE(ioctl(locked.get(), FS_IOC_SETFLAGS, &flags) == 0);
  CHECK_FALSE(must(prepare_disk_ids(volume, false, maps_at(200000))));
  CHECK(owner_of(file) == 7);
  CHECK(owner_of(volume + "/outside") == 100007);
  CHECK(chown(file.c_str(), 1, 1) != 0);
  CHECK_FALSE(is_there(volume + "/idmap"));
}

TEST_CASE("a read-only subvolume inside a tree is shifted and stays read-only", "[ids]") {
  scratch_folder scratch;
  auto image = scratch.path() + "/image", volume = scratch.path() + "/volume", nested = volume + "/rootfs/nested";
  auto command = "truncate -s 128M " + image + " && mkfs.btrfs -q " + image + " >/dev/null && mkdir " + volume +
                 " && mount -o loop " + image + ' ' + volume + " && mkdir " + volume + "/rootfs";
  REQUIRE(std::system(command.c_str()) == 0);
  must(make_subvolume(nested));
  add_file(nested + "/file", 100007);
  unique_fd subvolume{open(nested.c_str(), O_RDONLY | O_CLOEXEC)};
  REQUIRE(set_read_only(subvolume.get(), true));
  must(write_disk_idmap(volume, false, idmap_json(maps_at(100000))));
  CHECK_FALSE(must(prepare_disk_ids(volume, false, {})));
  CHECK(owner_of(nested + "/file") == 7);
  CHECK(is_read_only(subvolume.get()));
}

TEST_CASE("a marker that arrives with a tree is not trusted", "[ids]") {
  test_volume volume{"tmpfs"};
  auto marker = volume.path + "/idmap", other = volume.top + "/other", json = idmap_json(maps_at(100000));
  write_text(other, json);
  const std::function<void()> arrivals[] = {
      [&] { REQUIRE(symlink("rootfs/other", marker.c_str()) == 0); },
      [&] { REQUIRE(link(other.c_str(), marker.c_str()) == 0); },
      [&] { REQUIRE(mkfifo(marker.c_str(), 0600) == 0); },
      [&] { std::filesystem::create_directories(marker + "/below"); },
      [&] { write_text(marker, std::string(1 << 20, '[')); },
      [&] { write_text(marker, json + "\ndone\nrootfs"); },
  };
  for (auto& arrive : arrivals) {
    arrive();
    write_text(marker + ".journal", "junk");
    CHECK(fault_of(read_disk_idmap(volume.path, false)) == fault::corrupt);
    CHECK(fault_of(volume.prepare({})) == fault::corrupt);
    volume.mark(maps_at(200000));
    CHECK(volume.idmap() == idmap_json(maps_at(200000)));
    volume.mark({});
    CHECK(count_in(volume.path) == 1);
    CHECK(read_text(other) == json);
  }
  write_text(marker, json + "\nfirst\nidmap.journal");
  shift_journal escape;
  escape.files.push_back({.path = "../idmap", .capability = "", .set_id_bits = S_ISUID});
  for (auto& journal : {std::string{"junk"}, encode_journal(escape)}) {
    write_text(marker + ".journal", journal);
    CHECK(fault_of(read_disk_idmap(volume.path, false)) == fault::wrong_state);
    CHECK_FALSE(volume.prepare({}));
  }
}

TEST_CASE("a copy of a custom volume has its marker", "[ids]") {
  test_volume volume{"tmpfs", true};
  auto source = volume.path + "/source", copy = volume.path + "/copy", json = idmap_json(maps_at(100000));
  REQUIRE(mkdir(source.c_str(), 0711) == 0);
  must(write_disk_idmap(source, true, json));
  must(copy_tree(source, copy));
  CHECK(must(read_disk_idmap(copy, true)) == json);
}

TEST_CASE("ID maps are read and written as LXD does", "[ids]") {
  auto entry = [](const std::string& numbers) { return R"({"Isuid":true,"Isgid":true,)" + numbers + '}'; };
  auto whole = entry(R"("Hostid":1000000,"Nsid":0,"Maprange":1000000000)");
  auto maps = must(parse_idmap_json('[' + whole + ']'));
  CHECK(maps.uids == "0 1000000 1000000000\n");
  CHECK(maps.gids == maps.uids);
  CHECK(idmap_json(maps_at(7, 9)) == R"([{"Isuid":true,"Isgid":false,"Hostid":7,"Nsid":0,"Maprange":9},)"
                                     R"({"Isuid":false,"Isgid":true,"Hostid":7,"Nsid":0,"Maprange":9}])");
  for (auto none : {"", "[]", "null"}) CHECK(must(parse_idmap_json(none)).uids.empty());
  CHECK(must(parse_idmap_json('[' + whole + ',' + whole + ']')).uids == maps.uids); // as LXD records raw.idmap
  const std::string invalid[] = {"1",
                                 "[",
                                 R"({"Isuid":true})",
                                 whole + ',' + entry(R"("Hostid":1,"Nsid":5,"Maprange":1)"),
                                 R"({"Isuid":true,"Hostid":1,"Nsid":0,"Maprange":1})",
                                 entry(R"("Hostid":-1,"Nsid":0,"Maprange":1)"),
                                 entry(R"("Hostid":1,"Nsid":1,"Maprange":1)"),
                                 entry(R"("Hostid":1,"Nsid":0,"Maprange":0)"),
                                 entry(R"("Hostid":4294967290,"Nsid":0,"Maprange":6)"),
                                 entry(R"("Hostid":1,"Nsid":0,"Maprange":18446744073709551615)")};
  for (auto& entries : invalid) CHECK(fault_of(parse_idmap_json('[' + entries + ']')) == fault::invalid);
}

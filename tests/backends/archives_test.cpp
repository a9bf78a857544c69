#include "backends/image/archives.hpp"
#include "backends/image/bounded_yaml.hpp"
#include "backends/storage/pool_volumes.hpp"
#include "backends/storage/run_program.hpp"
#include "runtime/base/sha256.hpp"
#include "tests/backends/image_archives.hpp"

#include <nlohmann/json.hpp>
#include <random>
#include <sys/mount.h>
#include <sys/resource.h>
#include <sys/xattr.h>

using namespace troupe;
using namespace troupe::test;

namespace {

constexpr std::string_view access_list{
    "\x02\0\0\0\x01\0\x06\0\xff\xff\xff\xff\x02\0\x06\0\xd2\x04\0\0\x04\0\x04\0\xff\xff\xff\xff"
    "\x10\0\x06\0\xff\xff\xff\xff\x20\0\x04\0\xff\xff\xff\xff",
    44};

void make_volume(const std::string& at) {
  std::filesystem::create_directories(at + "/rootfs/etc");
  std::filesystem::create_directory(at + "/templates");
  spill(at + "/metadata.yaml", good_yaml);
  spill(at + "/templates/a.tpl", "template");
  spill(at + "/rootfs/etc/file", std::string(5000, 'x'));
  REQUIRE(chown((at + "/rootfs/etc/file").c_str(), 1000, 4'294'967'294) == 0);
  REQUIRE(chmod((at + "/rootfs/etc/file").c_str(), 04751) == 0);
  REQUIRE(setxattr((at + "/rootfs/etc/file").c_str(), "user.note", "a\0b", 3, 0) == 0);
  REQUIRE(link((at + "/rootfs/etc/file").c_str(), (at + "/rootfs/etc/same").c_str()) == 0);
  REQUIRE(symlink("/etc/shadow", (at + "/rootfs/link").c_str()) == 0);
  REQUIRE(mkfifo((at + "/rootfs/fifo").c_str(), 0600) == 0);
  REQUIRE(mknod((at + "/rootfs/node").c_str(), S_IFCHR | 0600, makedev(1, 3)) == 0);
  unique_fd sparse{open((at + "/rootfs/sparse").c_str(), O_WRONLY | O_CREAT, 0600)};
  REQUIRE(pwrite(sparse.get(), "here", 4, 8 << 20) == 4);
  REQUIRE(ftruncate(sparse.get(), 64 << 20) == 0);
  spill(at + "/backup.yaml", "not of the tree");
}

std::vector<archive_part> backup_of(const std::string& volume, const std::string& index = "name: c1\n") {
  std::vector<archive_part> parts(3);
  parts[0].name = "backup/index.yaml";
  parts[0].content = index;
  parts[1].name = "backup/container/backup.yaml";
  parts[1].content = "container: {}\n";
  parts[2].name = "backup/container";
  parts[2].volume = root_mount{.path = volume};
  return parts;
}

struct shelf {
  scratch dir;
  std::string from = dir / "from", into = dir / "into", skipped;
  shelf() {
    std::filesystem::create_directory(from);
    std::filesystem::create_directory(into);
  }
  /// `trees`: of each its directory.
  outcome<std::string> take(const unique_fd& archive, std::vector<std::pair<std::string, std::string>> trees = {}) {
    if (trees.empty()) trees = {{"container", into}};
    std::vector<new_volume_ptr> volumes;
    std::vector<backup_target> targets;
    for (auto& [tree, directory] : trees) {
      volumes.push_back(staged_directory({directory, directory}, {}, nullptr));
      targets.push_back({tree, volumes.back().get()});
    }
    auto machine = targets.front().tree == "virtual-machine";
    return unpack_backup(machine ? backup_kind::machine : backup_kind::container, archive, targets, nullptr, nullptr,
                         [this](const std::string& what) { skipped = what; });
  }
};

struct stat look_at(const std::string& path) {
  struct stat out {};
  INFO(path);
  REQUIRE(lstat(path.c_str(), &out) == 0);
  return out;
}

void run_tar(std::vector<std::string> words, const unique_fd& archive) {
  words.insert(words.begin(),
               {"tar", "-f", "/proc/" + std::to_string(getpid()) + "/fd/" + std::to_string(archive.get())});
  auto ran = troupe::run_program(words);
  INFO((ran ? "" : ran.error().message));
  REQUIRE(ran.has_value());
}

std::string attribute_of(const std::string& path, const char* name) {
  char value[256];
  return {value, static_cast<size_t>(std::max<ssize_t>(getxattr(path.c_str(), name, value, sizeof value), 0))};
}

const item index_item{"backup/index.yaml", AE_IFREG, "name: c1\n"};
const item text_item{"backup/container/backup.yaml", AE_IFREG, "container: {}\n"};

std::vector<item> with_container(std::vector<item> more) {
  std::vector<item> out{index_item, text_item, directory("backup/container/"), directory("backup/container/rootfs")};
  out.insert(out.end(), more.begin(), more.end());
  return out;
}

} // namespace

TEST_CASE("what is packed comes out as it was, however it is compressed") {
  shelf s;
  make_volume(s.from);
  REQUIRE(setxattr((s.from + "/rootfs/etc/file").c_str(), "system.posix_acl_access", access_list.data(),
                   access_list.size(), 0) == 0);
  auto how = GENERATE(values<std::string>({"none", "gzip", "gzip-9", "bzip2", "lzma-1", "xz-1", "zstd", "zstd-19"}));
  INFO(how);
  auto file = file_of("");
  sha256_sum sum;
  auto packed = pack_archive(backup_of(s.from), *parse_compression(how), file, nullptr, nullptr, &sum);
  INFO((packed ? "" : packed.error().message));
  REQUIRE(packed.has_value());
  CHECK(*packed < 200'000); // holes stay holes
  struct stat facts {};
  REQUIRE(fstat(file.get(), &facts) == 0);
  CHECK(*packed == static_cast<uint64_t>(facts.st_size));
  CHECK(sum.hex() == sha256_hex(slurp("/proc/self/fd/" + std::to_string(file.get()))));
  CHECK(*read_backup_index(file, nullptr) == "name: c1\n");
  auto text = s.take(file);
  INFO((text ? "" : text.error().message));
  REQUIRE(text.has_value());
  CHECK(*text == "container: {}\n");
  CHECK(slurp(s.into + "/metadata.yaml") == good_yaml);
  CHECK(slurp(s.into + "/templates/a.tpl") == "template");
  auto was = look_at(s.from + "/rootfs/etc/file"), is = look_at(s.into + "/rootfs/etc/file");
  CHECK(is.st_uid == 1000);
  CHECK(is.st_gid == 4'294'967'294);
  CHECK(is.st_mode == was.st_mode);
  CHECK(is.st_mtim.tv_sec == was.st_mtim.tv_sec);
  CHECK(is.st_ino == look_at(s.into + "/rootfs/etc/same").st_ino);
  char value[100];
  CHECK(getxattr((s.into + "/rootfs/etc/file").c_str(), "user.note", value, sizeof value) == 3);
  CHECK(getxattr((s.into + "/rootfs/etc/file").c_str(), "system.posix_acl_access", value, sizeof value) == 44);
  CHECK(S_ISFIFO(look_at(s.into + "/rootfs/fifo").st_mode));
  CHECK(S_ISLNK(look_at(s.into + "/rootfs/link").st_mode));
  auto sparse = look_at(s.into + "/rootfs/sparse");
  CHECK(sparse.st_size == 64 << 20);
  CHECK(sparse.st_blocks < 1000);
  CHECK(look_at(s.into + "/rootfs/node").st_rdev == makedev(1, 3));
  CHECK_FALSE(std::filesystem::exists(s.into + "/backup.yaml"));
}

TEST_CASE("the names of files, links and attributes come back byte for byte") {
  const std::string names[] = {"caf\xc3\xa9",
                               "cafe\xcc\x81",
                               "\xe1\x84\x92\xe1\x85\xa1",
                               "latin\xe9",
                               "a b=c%41%25%20%",
                               "\xed\xa0\xbd\xed\xb8\x80",
                               "\xf0\x9f\x98\x80",
                               std::string(200, 'x') + "o\xcc\x88"};
  shelf s;
  make_volume(s.from);
  auto from = s.from + "/rootfs/", into = s.into + "/rootfs/";
  for (const auto& name : names) {
    spill(from + name, name);
    REQUIRE(link((from + name).c_str(), (from + name + ".hard").c_str()) == 0);
    REQUIRE(symlink(name.c_str(), (from + "to" + std::to_string(&name - names)).c_str()) == 0);
    REQUIRE(setxattr((from + "sparse").c_str(), ("user." + name).c_str(), name.data(), name.size(), 0) == 0);
  }
  auto file = file_of("");
  REQUIRE(pack_archive(backup_of(s.from), {"none"}, file, nullptr, nullptr).has_value());
  SECTION("by our unpacker") {
    auto taken = s.take(file);
    INFO((taken ? "" : taken.error().message));
    REQUIRE(taken.has_value());
  }
  SECTION("by GNU tar") { run_tar({"--xattrs", "--strip-components=2", "-C", s.into, "-x"}, file); }
  for (const auto& name : names) {
    INFO(name);
    CHECK(slurp(into + name) == name);
    CHECK(look_at(into + name).st_ino == look_at(into + name + ".hard").st_ino);
    CHECK(std::filesystem::read_symlink(into + "to" + std::to_string(&name - names)).string() == name);
    CHECK(getxattr((into + "sparse").c_str(), ("user." + name).c_str(), nullptr, 0) == std::ssize(name));
  }
}

TEST_CASE("sparse files keep long names that are not UTF-8") {
  shelf s;
  make_volume(s.from);
  auto path = [](const std::string& in, char last) { return in + "/rootfs/\xe9" + std::string(120, 'y') + last; };
  for (char last : {'1', '2'}) {
    spill(path(s.from, last), {&last, 1});
    std::filesystem::resize_file(path(s.from, last), 1 << 20);
  }
  auto file = file_of("");
  REQUIRE(pack_archive(backup_of(s.from), {"none"}, file, nullptr, nullptr).has_value());
  SECTION("by our unpacker") { REQUIRE(s.take(file).has_value()); }
  SECTION("by GNU tar") { run_tar({"--strip-components=2", "-C", s.into, "-x"}, file); }
  for (char last : {'1', '2'}) CHECK((slurp(path(s.into, last)) == slurp(path(s.from, last))));
}

TEST_CASE("the ACLs of tar --acls are restored, and a grant without an ID is reported") {
  constexpr const char *access = "system.posix_acl_access", *inherited = "system.posix_acl_default";
  constexpr size_t grant_at = 12, grant_size = 8;
  shelf s;
  auto from = s.from + "/backup/container/rootfs/", into = s.into + "/rootfs/";
  std::filesystem::create_directories(from + "shared");
  spill(s.from + "/backup/index.yaml", "name: c1\n");
  spill(from + "named", "");
  spill(from + "shared/plain", "");
  auto for_root = std::string{access_list}.replace(grant_at + 4, 4, 4, '\0');
  REQUIRE(setxattr((from + "named").c_str(), access, for_root.data(), for_root.size(), 0) == 0);
  for (const char* name : {access, inherited})
    REQUIRE(setxattr((from + "shared").c_str(), name, access_list.data(), access_list.size(), 0) == 0);
  auto file = file_of("");
  run_tar({"--acls", "-C", s.from, "-c", "backup/index.yaml", "backup/container"}, file);
  REQUIRE(s.take(file).has_value());
  for (const char* name : {access, inherited}) CHECK(attribute_of(into + "shared", name) == access_list);
  CHECK(attribute_of(into + "shared/plain", access).empty());
  CHECK(attribute_of(into + "named", access) == for_root.erase(grant_at, grant_size));
  CHECK(look_at(into + "named").st_mode == look_at(from + "named").st_mode);
  CHECK_THAT(s.skipped, has_text("a name but no ID") && has_text("1, the first at \"rootfs/named\""));
}

TEST_CASE("an uncompressed backup that ends between two entries is refused") {
  shelf s;
  make_volume(s.from);
  auto file = file_of("");
  auto size = pack_archive(backup_of(s.from), {"none"}, file, nullptr, nullptr).value();
  REQUIRE(ftruncate(file.get(), static_cast<off_t>(size) - 1024) == 0); // the two blocks of zeros
  auto taken = s.take(file);
  REQUIRE_FALSE(taken.has_value());
  CHECK(taken.error().message == "The archive is broken: it is truncated");
}

TEST_CASE("an instance over its image is packed as it looks from inside") {
  shelf s;
  auto lower = s.dir / "lower", upper = s.dir / "upper", work = s.dir / "work", merged = s.dir / "merged";
  make_volume(lower);
  spill(lower + "/rootfs/gone", "x");
  for (auto& each : {upper, work, merged}) std::filesystem::create_directory(each);
  auto options = "lowerdir=" + lower + ",upperdir=" + upper + ",workdir=" + work;
  REQUIRE(mount("overlay", merged.c_str(), "overlay", 0, options.c_str()) == 0);
  spill(merged + "/rootfs/new", "from above");
  std::filesystem::remove(merged + "/rootfs/gone"); // a whiteout
  std::filesystem::remove_all(merged + "/rootfs/etc");
  std::filesystem::create_directory(merged + "/rootfs/etc"); // opaque
  REQUIRE(umount(merged.c_str()) == 0);
  auto parts = backup_of(s.from);
  parts[2].volume = root_mount{.path = merged, .lower = lower, .upper = upper, .work = work};
  auto file = file_of("");
  auto packed = pack_archive(std::move(parts), {"none"}, file, nullptr, nullptr);
  INFO((packed ? "" : packed.error().message));
  REQUIRE(packed.has_value());
  REQUIRE(s.take(file).has_value());
  CHECK(slurp(s.into + "/rootfs/new") == "from above");
  CHECK_FALSE(std::filesystem::exists(s.into + "/rootfs/gone"));
  CHECK(std::filesystem::is_empty(s.into + "/rootfs/etc"));
  CHECK(slurp(s.into + "/metadata.yaml") == good_yaml);
}

TEST_CASE("a backup that reaches out of its trees is refused") {
  shelf s;
  auto victim = s.dir / "victim";
  spill(victim, "secret");
  auto [bad, word] = GENERATE_COPY(table<item, std::string>(
      {{item{"../escaped", AE_IFREG, "x"}, "points outside of it"},
       {item{"backup/container/../../escaped", AE_IFREG, "x"}, "points outside of it"},
       {item{"/../escaped", AE_IFREG, "x"}, "points outside of it"},
       {hard_link("backup/container/rootfs/shadow", "/etc/shadow"), "outside of its tree"},
       {hard_link("backup/container/rootfs/shadow", "../../etc/shadow"), "points outside of it"},
       {hard_link("backup/container/rootfs/x", "backup/index.yaml"), "outside of its tree"},
       {hard_link("backup/container/rootfs/x", "backup/container/backup.yaml"), "not an earlier file"},
       {link_to("backup/container/metadata.yaml", victim), "not a regular file"},
       {link_to("backup/container/templates", "/etc"), "not a regular file"},
       {link_to("backup/container/templates/x", victim), "not a regular file"},
       {link_to("backup/container/rootfs", "/etc"), "not a directory"},
       {link_to("backup/container/backup.yaml", victim), "not a regular file"},
       {link_to("backup/index.yaml", victim), "not a regular file"},
       {link_to("backup/snapshots", "/etc"), "not a directory"},
       {link_to("backup", "/etc"), "not a directory"},
       {link_to("backup/container", "/etc"), "not a directory"},
       {item{"backup/container", AE_IFCHR}, "not a directory"},
       {text_item, "more than one"},
       {item{"backup/snapshots/unnamed/rootfs/x", AE_IFREG, "x"}, "does not list"},
       {item{"backup/container/rootfs.img", AE_IFREG, "x"}, "disk of a virtual machine"},
       {item{"backup/virtual-machine.img", AE_IFREG, "x"}, "does not list"},
       {item{"backup/virtual-machine/metadata.yaml", AE_IFREG, "x"}, "does not list"}}));
  INFO(bad.path << " -> " << bad.content);
  auto archive = file_of(pack(with_container({bad})));
  auto taken = s.take(archive);
  REQUIRE_FALSE(taken.has_value());
  CHECK_THAT(taken.error().message, has_text(word));
  CHECK(taken.error().message.find('\n') == std::string::npos);
  CHECK_FALSE(std::filesystem::exists("/tmp/troupe-image-test-escaped"));
  CHECK(slurp(victim) == "secret");
}

TEST_CASE("two indexes are refused, and one that is a link is not read") {
  shelf s;
  auto twice = file_of(pack(with_container({index_item})));
  CHECK(read_backup_index(twice, nullptr).has_value()); // what it says is looked at, and then the whole
  CHECK_THAT(s.take(twice).error().message, has_text("more than one"));
  auto link = file_of(pack({link_to("backup/index.yaml", "/etc/shadow")}));
  CHECK_THAT(read_backup_index(link, nullptr).error().message, has_text("not a regular file"));
  auto large = file_of(pack({{"backup/index.yaml", AE_IFREG, std::string(65 << 20, ' ')}}));
  CHECK(read_backup_index(large, nullptr).error().code == fault::too_large);
}

TEST_CASE("nothing of a backup is written through a link, and no device node is made") {
  shelf s;
  auto outside = s.dir / "outside";
  std::filesystem::create_directory(outside);
  auto through = file_of(pack(with_container(
      {link_to("backup/container/rootfs/way", outside), {"backup/container/rootfs/way/file", AE_IFREG, "x"}})));
  CHECK_FALSE(s.take(through).has_value());
  CHECK(std::filesystem::is_empty(outside));
  shelf fresh;
  auto node = file_of(pack(with_container({{"backup/container/rootfs/null", AE_IFCHR}})));
  REQUIRE(fresh.take(node).has_value());
  CHECK(S_ISCHR(look_at(fresh.into + "/rootfs/null").st_mode));
}

TEST_CASE("what is no backup, or only a part of one, is refused with a reason") {
  shelf s;
  auto refusal = [&](std::string_view bytes) {
    auto file = file_of(bytes);
    auto index = read_backup_index(file, nullptr);
    REQUIRE_FALSE(index.has_value());
    return index.error().message;
  };
  CHECK_THAT(refusal(""), has_text("not a tarball"));
  CHECK_THAT(refusal(std::string(5000, 'g')), has_text("not a tarball"));
  CHECK_THAT(refusal("\x1f\x8b" + std::string(5000, 'g')), has_text("broken"));
  CHECK_THAT(refusal(pack(with_root({}))), has_text("no \"backup/index.yaml\""));
  CHECK_THAT(s.take(file_of(pack({index_item, text_item}))).error().message, has_text("no rootfs"));
  CHECK(s.take(file_of(pack({index_item, directory("backup/container/rootfs")})))->empty()); // as newer ones of LXD are
  auto filter = GENERATE(ARCHIVE_FILTER_NONE, ARCHIVE_FILTER_GZIP, ARCHIVE_FILTER_ZSTD);
  auto whole = pack(with_container({{"backup/container/rootfs/noise", AE_IFREG, noise(300'000)}}), filter);
  for (auto size : {whole.size() / 3, whole.size() / 2, whole.size() - 20'000}) {
    shelf fresh;
    CHECK_FALSE(fresh.take(file_of(whole.substr(0, size))).has_value());
  }
}

TEST_CASE("the trees of a backup go to their own volumes") {
  shelf s;
  auto second = s.dir / "second";
  std::filesystem::create_directory(second);
  auto archive =
      file_of(pack(with_container({{"backup/container/rootfs/a", AE_IFREG, "now"},
                                   directory("backup/snapshots/one/rootfs"),
                                   {"backup/snapshots/one/backup.yaml", AE_IFREG, "old"},
                                   {"backup/snapshots/one/rootfs/a", AE_IFREG, "then"},
                                   hard_link("backup/snapshots/one/rootfs/b", "backup/snapshots/one/rootfs/a")})));
  auto text = s.take(archive, {{"container", s.into}, {"snapshots/one", second}});
  INFO((text ? "" : text.error().message));
  REQUIRE(text.has_value());
  CHECK(slurp(s.into + "/rootfs/a") == "now");
  CHECK(slurp(second + "/rootfs/b") == "then");
  CHECK_FALSE(s.take(archive, {{"container", s.dir / "missing"}}).has_value());
}

TEST_CASE("a virtual machine is packed with its disk, whose holes nobody reads") {
  shelf s;
  constexpr off_t size = off_t{40} << 30;
  make_volume(s.from);
  std::filesystem::remove_all(s.from + "/rootfs");
  spill(s.from + "/nvram", "variables");
  unique_fd disk{open((s.from + "/root.img").c_str(), O_WRONLY | O_CREAT, 0600)};
  for (off_t at : {off_t{0}, size / 2, size - 4096}) REQUIRE(pwrite(disk.get(), "data", 4, at) == 4);
  REQUIRE(ftruncate(disk.get(), size) == 0);
  std::vector<archive_part> parts;
  parts.emplace_back().name = "backup/index.yaml";
  parts[0].content = "name: v1\n";
  for (auto tree : {"virtual-machine-snapshots/one.img", "virtual-machine"}) {
    auto more = backup_parts(backup_kind::machine, std::string{"backup/"} + tree,
                             {.path = s.from, .disk = s.from + "/root.img"});
    REQUIRE(more.has_value());
    for (auto& each : *more) parts.push_back(std::move(each));
  }
  auto file = file_of("");
  auto packed = pack_archive(std::move(parts), {"none"}, file, nullptr, nullptr);
  INFO((packed ? "" : packed.error().message));
  REQUIRE(packed.has_value());
  CHECK(*packed < 2 << 20);
  auto second = s.dir / "second";
  std::filesystem::create_directories(second);
  auto text = s.take(file, {{"virtual-machine", s.into}, {"virtual-machine-snapshots/one.img", second}});
  INFO((text ? "" : text.error().message));
  REQUIRE(text.has_value());
  CHECK(text->empty());
  for (auto& at : {s.into, second}) {
    auto made = look_at(at + "/root.img");
    CHECK(made.st_size == size);
    CHECK(made.st_blocks < 2000);
    unique_fd back{open((at + "/root.img").c_str(), O_RDONLY)};
    char word[5] = {};
    for (off_t where : {off_t{0}, size / 2, size - 4096}) {
      REQUIRE(pread(back.get(), word, 4, where) == 4);
      CHECK(std::string{word} == "data");
    }
    CHECK(slurp(at + "/nvram") == "variables");
    CHECK(slurp(at + "/templates/a.tpl") == "template");
    CHECK_FALSE(std::filesystem::exists(at + "/rootfs"));
  }
  CHECK_THAT(s.take(file, {{"virtual-machine", s.into}}).error().message, has_text("does not list"));
}

TEST_CASE("YAML is read within bounds, and a key twice is refused") {
  CHECK(json_of_yaml("a: {b: [1, true, ~]}", "It")->dump() == R"({"a":{"b":["1","true",null]}})");
  CHECK_THAT(json_of_yaml("a: 1\na: 2", "It").error().message, has_text("twice"));
  CHECK_THAT(json_of_yaml(std::string(40, '['), "It").error().message, has_text("deep"));
  std::string many = "[";
  for (int i = 0; i < 30'000; ++i) many += "1,";
  CHECK_THAT(json_of_yaml(many + "1]", "It").error().message, has_text("many"));
  CHECK_FALSE(json_of_yaml("a: [", "It").has_value());
  auto odd = nlohmann::json{{"k: \"1\n", "true\t\x01"}, {"n", 12}, {"l", nlohmann::json::array({true, nullptr})}};
  CHECK((*json_of_yaml(yaml_of_json(odd), "It"))["k: \"1\n"] == "true\t\x01");
}

TEST_CASE("Text comes back from YAML byte for byte") {
  constexpr std::string_view bits[] = {
      "\r\n", "\r",  "\n", "\t", " ", "\x01",     "\x7f",         "\"",           "\\",
      "'",    "#",   ": ", "- ", "ü", "\xc2\x85", "\xe2\x80\xa8", "\xef\xbb\xbf", "\xf0\x9f\x98\x80",
      "a",    "true"};
  auto seed = std::random_device{}();
  CAPTURE(seed);
  std::minstd_rand dice{seed};
  auto text = [&] {
    std::string out;
    for (auto left = dice() % 12; left > 0; --left) out += bits[dice() % std::size(bits)];
    return out;
  };
  for (int round = 0; round < 300; ++round) {
    nlohmann::json from{{text(), text()}, {"list", {text(), text()}}, {"map", {{text(), text()}}}};
    auto yaml = yaml_of_json(from);
    CAPTURE(yaml);
    auto back = json_of_yaml(yaml, "It");
    INFO((back ? "" : back.error().message));
    REQUIRE(back.has_value());
    CHECK(*back == from);
  }
}

TEST_CASE("YAML that is refused takes no memory") {
  auto peak = [] {
    rusage used{};
    getrusage(RUSAGE_SELF, &used);
    return used.ru_maxrss; // kB
  };
  std::string wide = "a: [";
  while (wide.size() < 1'000'000) wide += "1,";
  auto before = peak();
  for (auto& yaml : {"a: " + std::string(1'000'000, '['), wide})
    CHECK_FALSE(json_of_yaml(yaml, "It", {.bytes = 1 << 20, .nodes = 200'000, .nesting = 12}).has_value());
  CHECK(peak() - before < 40'000);
}

TEST_CASE("a compression is a format and a level, and never a command") {
  CHECK(parse_compression("zstd-19")->level == 19);
  CHECK(parse_compression("none")->algorithm == "none");
  for (auto [line, meant] : {std::pair{"gzip -9", "gzip 9"},
                             {"pigz", "gzip 0"},
                             {" pigz  -p 4 --best", "gzip 9"},
                             {"zstd -T0", "zstd 0"},
                             {"zstd --threads=2 --long -19", "zstd 19"},
                             {"xz -T 0 -9e", "xz 9"}}) {
    auto how = parse_compression(line);
    REQUIRE(how);
    CHECK(how->algorithm + ' ' + std::to_string(how->level) == meant);
  }
  for (auto bad : {"", "gzip-10", "gzip -10", "zstd-0", "none-1", "gzip;id", "zstd-", "zstd--1", "/bin/sh", "gzip -d",
                   "zstd -o out", "zstd file", "zstd -T", "zstd -Tx", "xz --format=raw"})
    CHECK(parse_compression(bad).error().code == fault::invalid);
  CHECK(parse_compression("squashfs").error().code == fault::unsupported);
}

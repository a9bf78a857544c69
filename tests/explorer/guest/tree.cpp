#include "tests/explorer/guest/tree.hpp"

#include "tests/explorer/guest/report.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <cstdio>
#include <dirent.h>
#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <tuple>
#include <unistd.h>
#include <vector>

namespace guest {
namespace {

using namespace std::string_literals;

constexpr unsigned small_files = 8;
constexpr off_t hole_bytes = 96 << 10;

std::string noise(std::size_t size, std::minstd_rand& random) {
  std::string bytes(size, '\0');
  std::ranges::generate(bytes, [&] { return static_cast<char>(random()); });
  return bytes;
}

void write_at(const std::string& path, const std::string& data, off_t offset = 0) {
  int file = open(path.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0644);
  if (file < 0) return;
  std::ignore = pwrite(file, data.data(), data.size(), offset);
  fsync(file);
  close(file);
}

void set_time(const std::string& path, timespec time) {
  std::array times{time, time};
  utimensat(AT_FDCWD, path.c_str(), times.data(), AT_SYMLINK_NOFOLLOW);
}

void set_attribute(const std::string& path, const char* name, const std::string& value) {
  lsetxattr(path.c_str(), name, value.data(), value.size(), 0);
}

void set_owner_and_mode(const std::string& path, uid_t user, gid_t group, mode_t mode) {
  std::ignore = lchown(path.c_str(), user, group);
  chmod(path.c_str(), mode);
}

void point_link(const std::string& path, const std::string& target) {
  unlink(path.c_str());
  std::ignore = symlink(target.c_str(), path.c_str());
}

/// The kernel's encoding of a POSIX ACL that lets user 1001 read and write.
std::string access_list() {
  return "\2\0\0\0"
         "\1\0\7\0\xff\xff\xff\xff"
         "\2\0\6\0\xe9\3\0\0"
         "\4\0\5\0\xff\xff\xff\xff"
         "\x10\0\7\0\xff\xff\xff\xff"
         "\x20\0\0\0\xff\xff\xff\xff"s;
}

void build_names(const std::string& top) {
  mkdir((top + "/names").c_str(), 0755);
  for (const auto& name : {"sp ace"s, "new\nline"s, "caf\xe9"s, "caf\u00e9"s, "cafe\u0301"s, "-rf"s, "back\\slash"s,
                           "star*[x]?"s, "%41"s, ".wh.gone"s, "backup.yaml"s, "root.img"s, std::string(255, 'x')})
    write_at(top + "/names/" + name, name);
}

void build_links(const std::string& top) {
  write_at(top + "/linked", "one file with two names");
  std::ignore = link((top + "/linked").c_str(), (top + "/names/linked-too").c_str());
  point_link(top + "/current", "v0");
  point_link(top + "/dangling", "/nowhere");
  point_link(top + "/up", "../..");
  std::ignore = lchown((top + "/dangling").c_str(), 12, 34);
}

void build_metadata(const std::string& top) {
  mkfifo((top + "/fifo").c_str(), 0620);
  write_at(top + "/setuid", "program");
  set_owner_and_mode(top + "/setuid", 1000, 65534, 04750);
  mkdir((top + "/sticky").c_str(), 0755);
  set_owner_and_mode(top + "/sticky", 70, 71, 03777);
  write_at(top + "/attributes", "");
  set_attribute(top + "/attributes", "user.empty", "");
  set_attribute(top + "/attributes", "user.a=b c", "x\n\0y"s);
  mkdir((top + "/acl").c_str(), 0755);
  write_at(top + "/acl/without", "created before the default ACL");
  set_attribute(top + "/acl", "system.posix_acl_default", access_list());
  write_at(top + "/acl/inherited", "created after the default ACL");
  write_at(top + "/old", "1970");
  set_time(top + "/old", {.tv_sec = 1, .tv_nsec = 0});
  write_at(top + "/future", "2040");
  set_time(top + "/future", {.tv_sec = 2'208'988'800, .tv_nsec = 0});
}

void overwrite_unnoticed(const std::string& path, std::minstd_rand& random) {
  struct stat before {};
  if (lstat(path.c_str(), &before) != 0) return;
  write_at(path, noise(4, random));
  set_time(path, before.st_mtim);
}

void clone_or_remove(const std::string& source, const std::string& target) {
  if (unlink(target.c_str()) == 0) return;
  int from = open(source.c_str(), O_RDONLY | O_CLOEXEC);
  int to = open(target.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600);
  ioctl(to, FICLONE, from); // the file stays empty on a file system without clones
  close(from);
  close(to);
}

void rename_either(const std::string& one, const std::string& other) {
  if (rename(one.c_str(), other.c_str()) != 0) std::ignore = rename(other.c_str(), one.c_str());
}

std::string printable(std::string_view bytes) {
  constexpr std::string_view digits = "0123456789abcdef";
  std::string text;
  for (auto each : bytes) {
    auto byte = static_cast<unsigned char>(each);
    if (byte > ' ' && byte < 127 && byte != '%')
      text += each;
    else
      text += {'%', digits[byte >> 4U], digits[byte & 15U]};
  }
  return text;
}

std::vector<std::string> names_in(const std::string& directory) {
  std::vector<std::string> names;
  DIR* stream = opendir(directory.c_str());
  if (stream == nullptr) return names;
  while (const dirent* entry = readdir(stream))
    if (std::string name = entry->d_name; name != "." && name != "..") names.push_back(name);
  closedir(stream);
  std::ranges::sort(names);
  return names;
}

/// On an idmapped mount, Linux 6.1 maps the IDs in an ACL only if the buffer has the size of an ACL.
std::string read_attribute(const std::string& path, const char* name) {
  auto length = [](ssize_t result) { return static_cast<std::size_t>(std::max<ssize_t>(result, 0)); };
  std::string value(length(lgetxattr(path.c_str(), name, nullptr, 0)), '\0');
  value.resize(length(lgetxattr(path.c_str(), name, value.data(), value.size())));
  return value;
}

std::string describe_attributes(const std::string& path) {
  std::array<char, 1024> names{};
  std::vector<std::string> attributes;
  auto size = llistxattr(path.c_str(), names.data(), names.size());
  for (const char* name = names.data(); name < names.data() + std::max<ssize_t>(size, 0);
       name += std::string_view{name}.size() + 1) {
    if (std::string_view{name}.starts_with("user.") || std::string_view{name}.starts_with("system.posix_acl"))
      attributes.push_back(" " + printable(name) + "=" + printable(read_attribute(path, name)));
  }
  std::ranges::sort(attributes);
  std::string text;
  for (const auto& attribute : attributes) text += attribute;
  return text;
}

/// Times are in whole seconds, because archives keep no more.
std::string describe_entry(const std::string& path, const struct stat& status) {
  std::array<char, 256> text{};
  std::ignore = snprintf(text.data(), text.size(), "mode=%o owner=%u:%u time=%ld", status.st_mode, status.st_uid,
                         status.st_gid, status.st_mtime);
  std::string line = text.data();
  if (S_ISLNK(status.st_mode)) {
    auto length = std::max<ssize_t>(readlink(path.c_str(), text.data(), text.size()), 0);
    line += " target=" + printable({text.data(), static_cast<std::size_t>(length)});
  }
  if (S_ISREG(status.st_mode)) {
    line += " names=" + std::to_string(status.st_nlink) + " size=" + std::to_string(status.st_size);
    line += " content=" + std::to_string(std::hash<std::string>{}(read_file(path)));
  }
  return line + describe_attributes(path);
}

} // namespace

void build_tree(const std::string& top) {
  if (access((top + "/complete").c_str(), F_OK) == 0) return;
  std::minstd_rand random{std::random_device{}()};
  mkdir(top.c_str(), 0755);
  mkdir((top + "/here").c_str(), 0755);
  write_at(top + "/here/file", "in a directory that is renamed");
  for (unsigned number = 0; number < small_files; ++number)
    write_at(top + "/small" + std::to_string(number), noise(511 + (number * number * 256), random));
  write_at(top + "/sparse", noise(5000, random), hole_bytes);
  build_names(top);
  build_links(top);
  build_metadata(top);
  write_at(top + "/complete", "");
}

void edit_tree(const std::string& top, std::minstd_rand& random) {
  auto small_file = [&] { return top + "/small" + std::to_string(random() % small_files); };
  auto sometimes = [&] { return random() % 4 == 0; };
  point_link(top + "/current", "v" + std::to_string(random() % 1000));
  overwrite_unnoticed(small_file(), random);
  if (sometimes()) set_owner_and_mode(small_file(), static_cast<uid_t>(random() % 60000), 100, 0640);
  if (sometimes() && lremovexattr((top + "/linked").c_str(), "user.edit") != 0)
    set_attribute(top + "/linked", "user.edit", noise(8, random));
  if (sometimes()) rename_either(top + "/here", top + "/there");
  if (sometimes()) clone_or_remove(top + "/sparse", top + "/clone");
}

std::string describe_tree(const std::string& top) {
  std::string lines;
  std::vector<std::string> unread{""};
  while (!unread.empty()) {
    std::string relative = unread.back();
    unread.pop_back();
    struct stat status {};
    if (lstat((top + relative).c_str(), &status) != 0) continue;
    lines += "." + printable(relative) + "\t" + describe_entry(top + relative, status) + "\n";
    if (S_ISDIR(status.st_mode))
      for (const auto& name : names_in(top + relative)) unread.push_back((relative + "/").append(name));
  }
  return lines;
}

} // namespace guest

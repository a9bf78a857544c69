#include "backends/transfer/helper/manifest.hpp"

#include "backends/transfer/trusted_attributes.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <cerrno>
#include <climits>
#include <cstdio>
#include <cstring>
#include <fts.h>
#include <functional>
#include <memory>
#include <set>
#include <string>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/xattr.h>
#include <unistd.h>
#include <vector>

namespace troupe::transfer {
namespace {

// On the wire every field is its length in four bytes, least significant first, and then its bytes:
//   "stable" or "changing"; for each attribute its path, name and value; an empty path; the digest (empty if changing).
// An ACL with an empty value is one that the entry does not have.
constexpr std::string_view stable_tree = "stable", changing_tree = "changing";
constexpr size_t field_bytes_max = XATTR_SIZE_MAX, length_bytes = 4;

using stream = std::unique_ptr<FILE, int (*)(FILE*)>;
using visitor = std::function<outcome<void>(const char* path, const struct stat& facts)>;

tl::unexpected<error> failed(const char* what, const char* path) {
  int number = errno;
  return fail_errno(number, std::string{"Cannot "} + what + ' ' + std::string{path}.substr(0, 200));
}

/// The errors that a path gives after a guest has removed it, or replaced one of its directories.
bool has_vanished(int number) { return number == ENOENT || number == ENOTDIR || number == ELOOP; }

/// Visits every entry below the working directory. `changing`: an entry that vanishes is skipped.
outcome<void> walk(bool changing, const visitor& visit) {
  char top[] = ".";
  char* roots[] = {top, nullptr};
  std::unique_ptr<FTS, int (*)(FTS*)> tree{fts_open(roots, FTS_PHYSICAL | FTS_NOCHDIR, nullptr), fts_close};
  if (!tree) return failed("read", top);
  for (errno = 0; auto* entry = fts_read(tree.get()); errno = 0) {
    auto kind = entry->fts_info;
    bool broken = kind == FTS_DNR || kind == FTS_ERR || kind == FTS_NS;
    if (!broken && (kind == FTS_DP || entry->fts_level == FTS_ROOTLEVEL)) continue;
    errno = broken ? entry->fts_errno : 0;
    auto done = broken ? failed("read", entry->fts_path) : visit(entry->fts_path, *entry->fts_statp);
    struct stat now {};
    bool excused = !done && changing && lstat(entry->fts_path, &now) != 0 && has_vanished(errno);
    if (!done && !excused && !(changing && broken && has_vanished(entry->fts_errno))) return done;
  }
  return errno == 0 ? outcome<void>{} : failed("read", top);
}

constexpr std::string_view access_acl = "system.posix_acl_access", default_acl = "system.posix_acl_default";

bool is_acl(std::string_view name) { return name == access_acl || name == default_acl; }

bool is_carried(std::string_view name, manifest_extras extras) {
  return is_guests_trusted_attribute(name) || (extras.acls && is_acl(name)) || (extras.ntacl && is_ntacl(name));
}

outcome<std::vector<std::string>> carried_names(const char* path, manifest_extras extras) {
  static char names[XATTR_LIST_MAX];
  auto length = llistxattr(path, names, sizeof names);
  if (length < 0 && errno != ENOTSUP) return failed("list the extended attributes of", path);
  std::vector<std::string> out;
  for (ssize_t at = 0; at < length; at += static_cast<ssize_t>(std::strlen(names + at)) + 1)
    if (is_carried(names + at, extras)) out.emplace_back(names + at);
  return out;
}

/// Independent of the order of the entries. It detects mistakes, not forgery: the sender chooses the tree anyway.
class tree_digest {
public:
  outcome<void> add(const char* path, const struct stat& facts) {
    std::string line = std::string{path} + '\0';
    bool device = S_ISCHR(facts.st_mode) || S_ISBLK(facts.st_mode);
    for (uint64_t number :
         {uint64_t{S_ISLNK(facts.st_mode) ? S_IFLNK : facts.st_mode}, uint64_t{facts.st_uid}, uint64_t{facts.st_gid},
          S_ISREG(facts.st_mode) ? static_cast<uint64_t>(facts.st_size) : 0, device ? uint64_t{facts.st_rdev} : 0})
      line += std::to_string(number) + ' ';
    if (S_ISLNK(facts.st_mode)) {
      char target[PATH_MAX];
      auto size = readlink(path, target, sizeof target);
      if (size < 0) return failed("read the symbolic link", path);
      line.append(target, static_cast<size_t>(size));
    }
    ++entries_;
    sum_ += hash_of(line);
    return {};
  }
  std::string text() const { return std::to_string(entries_) + " entries, digest " + std::to_string(sum_); }

private:
  /// FNV-1a, with a last round that lets every input bit reach the low bits, since the hashes are added.
  static uint64_t hash_of(std::string_view bytes) {
    constexpr uint64_t basis = 0xcbf29ce484222325, prime = 0x100000001b3;
    uint64_t hash = basis;
    for (unsigned char byte : bytes) hash = (hash ^ byte) * prime;
    hash = (hash ^ (hash >> 32)) * prime;
    return hash ^ (hash >> 32);
  }

  uint64_t entries_ = 0, sum_ = 0;
};

/// Errors stay in the stream, and are found when it is flushed.
void put_field(FILE* to, std::string_view field) {
  for (size_t i = 0; i < length_bytes; ++i) std::fputc(static_cast<unsigned char>(field.size() >> (8 * i)), to);
  std::fwrite(field.data(), 1, field.size(), to);
}

outcome<std::string> get_field(FILE* from) {
  unsigned char length[length_bytes];
  size_t size = 0;
  if (std::fread(length, 1, length_bytes, from) != length_bytes) return fail(fault::invalid, "The manifest ends early");
  for (size_t i = length_bytes; i > 0; --i) size = size << 8 | length[i - 1];
  if (size > field_bytes_max) return fail(fault::invalid, "The manifest has a field that is too long");
  std::string out(size, '\0');
  if (std::fread(out.data(), 1, size, from) != size) return fail(fault::invalid, "The manifest ends early");
  return out;
}

// The receiver removes only these, so an entry that a guest has renamed since keeps the ACLs that rsync brought.
// rsync gets those of regular files right.
void put_absent_acls(FILE* to, std::string_view path, mode_t mode, const std::vector<std::string>& present) {
  if (S_ISREG(mode) || S_ISLNK(mode)) return;
  for (auto name : {access_acl, default_acl})
    if ((name == access_acl || S_ISDIR(mode)) && std::ranges::count(present, name) == 0)
      for (auto field : {path, name, std::string_view{""}}) put_field(to, field);
}

outcome<void> put_attributes(FILE* to, const char* path, mode_t mode, manifest_extras extras) {
  auto names = carried_names(path, extras);
  if (!names) return tl::unexpected{names.error()};
  if (extras.acls) put_absent_acls(to, path, mode, *names);
  static char value[XATTR_SIZE_MAX];
  for (auto& name : *names) {
    auto size = lgetxattr(path, name.c_str(), value, sizeof value);
    if (size < 0 && errno == ENODATA) continue; // a running guest has removed it
    if (size < 0) return failed("read an extended attribute of", path);
    for (std::string_view field : {std::string_view{path}, std::string_view{name}, {value, static_cast<size_t>(size)}})
      put_field(to, field);
  }
  return {};
}

manifest_extras without_acls(manifest_extras extras) { return {.ntacl = extras.ntacl}; }

outcome<void> remove_privileged_attributes(const char* path, manifest_extras extras) {
  for (auto& name : TRY(carried_names(path, without_acls(extras))))
    if (lremovexattr(path, name.c_str()) != 0) return failed("remove an extended attribute of", path);
  return {};
}

/// Whether the attribute is an ACL that does not fit the entry's type, as after a guest has replaced it. Keeps errno.
bool cannot_have(const char* path, std::string_view name) {
  const int number = errno;
  struct stat facts {};
  bool is_misfit = is_acl(name) && lstat(path, &facts) == 0 &&
                   (S_ISLNK(facts.st_mode) || (name.ends_with("default") && !S_ISDIR(facts.st_mode)));
  errno = number;
  return is_misfit;
}

bool set_attribute(const char* path, const std::string& name, std::string_view value) {
  if (!is_acl(name) || !value.empty()) return lsetxattr(path, name.c_str(), value.data(), value.size(), 0) == 0;
  return lremovexattr(path, name.c_str()) == 0 || errno == ENODATA || errno == ENOTSUP;
}

/// Sets attributes until the empty path. No path leads to a writable file outside of the tree: see confine.hpp.
outcome<void> set_attributes(FILE* from, bool changing, manifest_extras extras) {
  for (;;) {
    auto path = get_field(from);
    if (!path) return tl::unexpected{path.error()};
    if (path->empty()) return {};
    auto name = get_field(from);
    auto value = name ? get_field(from) : name;
    if (!value) return tl::unexpected{value.error()};
    if (name->find('\0') != name->npos || !is_carried(*name, extras))
      return fail(fault::invalid, "The manifest has an extended attribute that an instance may not have");
    if (set_attribute(path->c_str(), *name, *value)) continue;
    if (!changing || !(has_vanished(errno) || cannot_have(path->c_str(), *name)))
      return failed("set an extended attribute of", path->c_str());
  }
}

} // namespace

outcome<void> send_manifest(int wire, bool changing, manifest_extras extras) {
  stream to{fdopen(wire, "w"), std::fclose};
  if (!to) return failed("send", "the manifest");
  put_field(to.get(), changing ? changing_tree : stable_tree);
  TRY(put_attributes(to.get(), ".", S_IFDIR, without_acls(extras)));
  tree_digest digest;
  auto walked = walk(changing, [&](const char* path, const struct stat& facts) {
    auto added = changing ? outcome<void>{} : digest.add(path, facts);
    return added ? put_attributes(to.get(), path, facts.st_mode, extras) : added;
  });
  if (!walked) return walked;
  put_field(to.get(), "");
  put_field(to.get(), changing ? "" : digest.text());
  if (std::fflush(to.get()) != 0 || std::ferror(to.get())) return failed("send", "the manifest");
  char byte = 0;
  if (::read(wire, &byte, 1) == 0) return {};
  return fail(fault::invalid, "The other server has not accepted the manifest");
}

outcome<void> apply_manifest(int wire, manifest_extras extras) {
  stream from{fdopen(wire, "r"), std::fclose};
  if (!from) return failed("receive", "the manifest");
  TRY(remove_privileged_attributes(".", extras));
  tree_digest digest;
  auto walked = walk(false, [&](const char* path, const struct stat& facts) {
    return digest.add(path, facts).and_then([&] { return remove_privileged_attributes(path, extras); });
  });
  if (!walked) return walked;
  auto form = get_field(from.get());
  if (!form) return tl::unexpected{form.error()};
  if (*form != stable_tree && *form != changing_tree) return fail(fault::invalid, "The manifest cannot be parsed");
  if (auto set = set_attributes(from.get(), *form == changing_tree, extras); !set) return set;
  auto theirs = get_field(from.get());
  if (!theirs) return tl::unexpected{theirs.error()};
  if (*form == changing_tree || *theirs == digest.text()) return {};
  return fail(fault::backend_failed,
              "The received files (" + digest.text() + ") differ from the source's (" + theirs->substr(0, 100) + ")");
}

outcome<size_t> count_attributes(bool (*counts)(std::string_view name)) {
  size_t count = 0;
  auto add = [&](const char* path, const struct stat&) {
    return carried_names(path, {.ntacl = true}).map([&](const std::vector<std::string>& names) {
      count += static_cast<size_t>(std::ranges::count_if(names, counts));
    });
  };
  TRY(add(".", {}));
  return walk(true, add).map([&] { return count; });
}

outcome<void> remove_extra_links() {
  std::set<ino_t> seen; // a volume that is being received is one file system
  return walk(false, [&](const char* path, const struct stat& facts) -> outcome<void> {
    if (S_ISDIR(facts.st_mode)) return {};
    bool is_extra = seen.contains(facts.st_ino);
    if (facts.st_nlink > 1) seen.insert(facts.st_ino);
    return !is_extra || unlink(path) == 0 ? outcome<void>{} : failed("remove", path);
  });
}

} // namespace troupe::transfer

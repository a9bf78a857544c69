// troupe-pack: writes the archive of an image or of a backup, confined: what it reads was written by guests. Started by
// the daemon only (archives.cpp):
//   troupe-pack PARENT_PID BYTES_MAX COMPRESSION LEVEL PART...
// A part is file=NAME (a file of the daemon's), tree=PREFIX (an instance's volume), overlay=PREFIX (one over its image)
// or volume=PREFIX (a custom volume: all that it holds). Before a volume that is shifted on disk, uids=MAP and gids=MAP
// give its maps in the form of the kernel's uid_map.
// Descriptors: 1 report, 2 errors of libraries, 3 the archive; from 4 on those of the parts, in order: the file, the
// directory, or two directories, the upper one first.
#include "backends/image/helper/codec_threads.hpp"
#include "backends/image/helper/confine.hpp"
#include "backends/image/helper/tree_reader.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <cerrno>
#include <clocale>
#include <csignal>
#include <deque>
#include <unistd.h>
#include <utility>

namespace troupe::unpack {
namespace {

enum { archive_fd = 3, first_part = 4 };

struct part {
  std::string kind, name;
  unique_fd fd; // of a file; a tree's root, once we are confined
  std::string uids, gids;
};

struct order {
  pid_t parent = 0;
  uint64_t bytes_max = 0;
  std::string compression;
  int level = 0;
  std::vector<part> parts;
  std::vector<visible_tree> trees; // of the parts that have one, in order
};

outcome<order> parse_order(int count, char** words) {
  auto refused = [] { return fail(fault::invalid, "troupe-pack is started by the daemon only"); };
  order out;
  if (count < 6 || !parse_into(words[1], out.parent) || !parse_into(words[2], out.bytes_max)) return refused();
  out.compression = words[3];
  if (!parse_into(words[4], out.level)) return refused();
  int next = first_part;
  part each;
  for (int i = 5; i < count; ++i) {
    std::string_view word = words[i];
    auto equals = word.find('=');
    if (equals == word.npos) return refused();
    each.kind = word.substr(0, equals);
    each.name = word.substr(equals + 1);
    if (each.kind == "uids" || each.kind == "gids") {
      (each.kind == "uids" ? each.uids : each.gids) = each.name;
      continue;
    }
    if (each.kind == "file")
      each.fd.reset(next++);
    else if (each.kind == "tree" || each.kind == "volume")
      out.trees.push_back({unique_fd{next++}});
    else if (each.kind == "overlay")
      out.trees.push_back({unique_fd{next}, unique_fd{next + 1}}), next += 2;
    else
      return refused();
    out.parts.push_back(std::exchange(each, {}));
  }
  return out;
}

outcome<void> pack_file(const part& from, tar_writer& to) {
  packed_entry entry{from.name};
  if (fstat(from.fd.get(), &entry.facts) != 0) return fail_errno(errno, "Cannot read " + from.name);
  if (S_ISBLK(entry.facts.st_mode)) entry.facts.st_size = lseek(from.fd.get(), 0, SEEK_END);
  if (entry.facts.st_size < 0) return fail_errno(errno, "Cannot read the size of " + from.name);
  entry.facts.st_mode = S_IFREG | 0644;
  entry.facts.st_uid = entry.facts.st_gid = 0;
  return to.add(entry, from.fd.get());
}

outcome<void> pack(order& what, report& told) {
  auto to = TRY(tar_writer::open(archive_fd, what.compression, what.level));
  unpack_limits limits;
  limits.bytes_max = what.bytes_max;
  std::set<std::string> files;
  for (auto& each : what.parts) {
    if (each.kind == "file") {
      files.insert(each.name);
      TRY(pack_file(each, to));
    } else {
      id_translation to_guest{id_converter(each.uids, ""), id_converter(each.gids, "")};
      tree_reader reader{std::move(each.fd), each.name, limits, files, std::move(to_guest), to, told};
      TRY(each.kind == "volume" ? reader.run_whole() : reader.run());
    }
  }
  return to.finish();
}

outcome<void> run(int count, char** words) {
  auto what = TRY(parse_order(count, words));
  TRY(confinement::die_with(what.parent));
  std::signal(SIGPIPE, SIG_IGN);       // a client that has gone fails the write
  std::setlocale(LC_CTYPE, "C.UTF-8"); // names in archives
  auto roots = TRY(confine(std::move(what.trees), tree_access::read, what.bytes_max, &codecs()));
  auto root = roots.begin();
  for (auto& each : what.parts)
    if (each.kind != "file") each.fd = std::move(*root++);
  report told{0};
  TRY(pack(what, told));
  told.done();
  return {};
}

} // namespace
} // namespace troupe::unpack

int main(int count, char** words) {
  troupe::unpack::run_and_exit(troupe::unpack::run, count, words, "Packing the archive exceeds the memory limit");
}

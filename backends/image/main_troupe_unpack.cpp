// troupe-unpack: reads untrusted archives, confined. Started by the daemon only (helper_call.cpp, archives.cpp):
//   troupe-unpack check|unpack unified|split PARENT_PID BYTES_MAX
//   troupe-unpack check|unpack layers PARENT_PID BYTES_MAX OFFSET:SIZE...    the layers of an OCI image in its file
//   troupe-unpack index backup PARENT_PID BYTES_MAX
//   troupe-unpack unpack KIND PARENT_PID BYTES_MAX TREE...    KIND: of a backup, see backup_layout.cpp
//   troupe-unpack streams KIND PARENT_PID BYTES_MAX TREE...
// Descriptors: 1 report, 2 errors of libraries, 3 the unified or metadata archive or the backup, 4 the root archive
// (split) or the disks of a backup (disk_records.hpp), from 5 on the empty directories to fill: one, or one for each
// tree of the backup; with streams, a file for each.
#include "backends/image/helper/backup_judge.hpp"
#include "backends/image/helper/codec_threads.hpp"
#include "backends/image/helper/confine.hpp"
#include "backends/image/helper/disk_sink.hpp"
#include "backends/image/helper/layer_rules.hpp"
#include "backends/image/helper/sources.hpp"
#include "backends/image/helper/stream_judge.hpp"
#include "backends/image/image_format.hpp"
#include "backends/image/qcow2_header.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <cerrno>
#include <optional>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe::unpack {
namespace {

enum { first_archive = 3, root_archive = 4, first_target = 5 };

struct order {
  bool to_disk = false;
  archive_form form = archive_form::unified;
  const backup_layout* backup = nullptr; // what it is of
  bool index = false, streams = false, has_layers = false;
  std::vector<archive_file> layers;
  pid_t parent = 0;
  uint64_t bytes_max = 0;
  std::vector<std::string> trees; // of a backup
  bool split() const { return form == archive_form::metadata; }
  size_t targets() const {
    return !to_disk || (backup && backup->kind == backup_kind::disk) ? 0 : backup ? trees.size() : 1;
  }
};

outcome<order> parse_order(int count, char** words) {
  auto refused = [] { return fail(fault::invalid, "troupe-unpack is started by the daemon only"); };
  order out;
  if (count < 5) return refused();
  const std::string_view mode = words[1], form = words[2];
  out.to_disk = mode == "unpack";
  out.backup = find_layout(form);
  out.index = mode == "index" && form == "backup";
  if (form == "split") out.form = archive_form::metadata;
  out.streams = mode == "streams" && out.backup;
  if (!out.to_disk && !out.streams && !out.index && mode != "check") return refused();
  out.has_layers = form == "layers";
  if (!out.backup && !out.index && !out.has_layers && !out.split() && form != "unified") return refused();
  if (!parse_into(words[3], out.parent) || !parse_into(words[4], out.bytes_max)) return refused();
  for (int i = 5; out.has_layers && i < count; ++i) {
    auto range = split(words[i], ':');
    auto& layer = out.layers.emplace_back(archive_file{first_archive});
    if (range.size() != 2 || !parse_into(range[0], layer.offset) || !parse_into(range[1], layer.size)) return refused();
    layer.base = layer.offset;
  }
  if (out.has_layers) return out;
  out.trees.assign(words + 5, words + count);
  if (out.trees.empty() != !(out.streams || (out.backup && out.to_disk))) return refused();
  return out;
}

outcome<archive_file> open_archive(int fd, uint64_t base) {
  struct stat facts {};
  if (fstat(fd, &facts) != 0) return fail_errno(errno, "Cannot read the image");
  return archive_file{fd, static_cast<uint64_t>(facts.st_size), base};
}

outcome<image_format> format_at(const archive_file& file) {
  char head[format_head_size];
  auto n = pread(file.fd, head, sizeof head, 0);
  if (n < 0) return fail_errno(errno, "Cannot read the image");
  return format_of({head, static_cast<size_t>(n)});
}

outcome<void> walk_root(const archive_file& file, unpack_rules& rules, tree_sink& sink, report& to) {
  auto format = TRY(format_at(file));
  if (format == image_format::squashfs) return walk_squashfs(file, rules, sink, to);
  image_judge judge{archive_form::rootfs, rules, sink};
  if (is_tar(format)) return walk_tar(file, judge, to);
  return fail(fault::unsupported, "The root file system of the image is neither a tarball nor a squashfs");
}

outcome<void> tell(const check_sink& found, report& to) {
  if (auto size = found.disk_size()) {
    auto disk = TRY(judge_disk(found.disk_head(), *size, unpack_limits{}.disk_max));
    to.disk(disk.size);
  }
  to.text(found.text());
  return {};
}

void report_skipped(const tree_sink& sink, const omissions& devices, report& to) {
  const auto* written = dynamic_cast<const disk_sink*>(&sink);
  if (written == nullptr) return;
  to.skipped("device nodes, which are not created from images", devices);
  to.skipped("trusted.* attributes, which the pool cannot store", written->skipped_attributes());
}

outcome<void> walk_layers(const order& what, tree_sink& sink, unpack_rules& names) {
  auto whole = TRY(open_archive(first_archive, 0));
  report to{whole.size};
  TRY(sink.directory({"rootfs"}, {.mode = 0755, .type = S_IFDIR}));
  layer_rules rules{names, sink};
  for (const auto& layer : what.layers) {
    rules.begin_layer();
    if (layer.size > 0) TRY(walk_tar(layer, rules, to, tar_end::unpadded));
  }
  TRY(sink.finish());
  report_skipped(sink, rules.skipped_devices(), to);
  to.done();
  return {};
}

outcome<void> walk_image(const order& what, tree_sink& sink, unpack_rules& rules) {
  if (what.has_layers) return walk_layers(what, sink, rules);
  auto first = TRY(open_archive(first_archive, 0));
  archive_file second;
  if (what.split()) {
    auto opened = TRY(open_archive(root_archive, first.size));
    second = opened;
  }
  report to{first.size + second.size};
  image_judge judge{what.form, rules, sink};
  TRY(walk_tar(first, judge, to));
  bool vm_root = false;
  if (what.split()) {
    auto format = TRY(format_at(second));
    vm_root = format == image_format::qcow2;
    if (!vm_root) TRY(walk_root(second, rules, sink, to));
  }
  TRY(rules.finish(!vm_root));
  TRY(sink.finish());
  to.kind(vm_root || rules.virtual_machine());
  if (auto* checked = dynamic_cast<check_sink*>(&sink)) TRY(tell(*checked, to));
  report_skipped(sink, rules.skipped_devices(), to);
  to.done();
  return {};
}

outcome<void> take_image(const order& what, std::vector<unique_fd> roots) {
  unpack_limits limits;
  limits.bytes_max = what.bytes_max;
  unpack_rules rules{limits};
  if (what.to_disk) {
    disk_sink sink{std::move(roots.front()), true};
    return walk_image(what, sink, rules);
  }
  check_sink sink;
  return walk_image(what, sink, rules);
}

outcome<void> walk_backup(entry_judge& judge, report& to, const archive_file& file) {
  auto format = TRY(format_at(file));
  if (!is_tar(format)) return fail(fault::invalid, "The file is not a backup: it is not a tarball");
  return walk_tar(file, judge, to, format == image_format::tar ? tar_end::marked : tar_end::any);
}

outcome<void> take_backup(const order& what, std::vector<unique_fd> roots) {
  auto file = TRY(open_archive(first_archive, 0));
  report to{file.size};
  unpack_limits limits;
  limits.bytes_max = what.bytes_max;
  limits.keeps_devices = true;
  std::deque<disk_sink> sinks;
  std::vector<tree_sink*> all;
  roots.resize(what.trees.size()); // a volume that is a disk has none
  for (auto& root : roots) {
    auto& sink = sinks.emplace_back(std::move(root), false);
    if (what.backup->has_disk) sink.pass_on_disk(all.size());
    all.push_back(&sink);
  }
  auto judge = what.backup ? backup_judge{*what.backup, what.trees, all, limits} : backup_judge{};
  TRY(walk_backup(judge, to, file));
  TRY(judge.finish());
  for (auto& sink : sinks) TRY(sink.finish());
  for (size_t i = 0; i < sinks.size(); ++i)
    to.skipped("device nodes in backup/" + what.trees[i] + ", which this server may not create",
               sinks[i].skipped_devices());
  to.text(judge.text());
  to.done();
  return {};
}

outcome<void> take_streams(const order& what) {
  auto file = TRY(open_archive(first_archive, 0));
  report to{file.size};
  unpack_limits limits;
  limits.bytes_max = what.bytes_max;
  stream_judge judge{what.trees, first_target, limits};
  TRY(walk_backup(judge, to, file));
  TRY(judge.finish());
  to.text(judge.text());
  to.done();
  return {};
}

outcome<void> run(int count, char** words) {
  auto what = TRY(parse_order(count, words));
  TRY(confinement::die_with(what.parent));
  std::vector<visible_tree> trees;
  for (size_t i = 0; i < what.targets(); ++i) trees.push_back({unique_fd{first_target + static_cast<int>(i)}});
  auto access = what.backup && what.to_disk ? tree_access::restore : tree_access::write;
  auto roots = TRY(confine(std::move(trees), access, what.bytes_max, &codecs()));
  if (what.streams) return take_streams(what);
  return what.backup || what.index ? take_backup(what, std::move(roots)) : take_image(what, std::move(roots));
}

} // namespace
} // namespace troupe::unpack

int main(int count, char** words) {
  troupe::unpack::run_and_exit(troupe::unpack::run, count, words, "Unpacking the archive exceeds the memory limit");
}

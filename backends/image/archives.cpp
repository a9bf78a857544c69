#include "backends/image/archives.hpp"

#include "backends/image/disk_records.hpp"
#include "backends/image/disk_repack.hpp"
#include "backends/image/helper_call.hpp"
#include "backends/image/image_files.hpp"
#include "backends/image/unpack_rules.hpp"
#include "backends/storage/ids/disk_ids.hpp"
#include "backends/storage/root_disk.hpp"
#include "backends/storage/tpm_state.hpp"
#include "backends/storage/writeback.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/sha256.hpp"
#include "runtime/base/uuid.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <fcntl.h>
#include <filesystem>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe {
namespace {

constexpr int archive_at = 3, first_part = 4, first_target = 5; // the helpers' descriptors
constexpr int pipe_bytes = 1 << 20;
// Of a disk or a stream. An export packs these at any size, so a low limit would show only at the restore.
constexpr uint64_t disk_bytes_max = uint64_t{1} << 44;

outcome<unique_fd> file_with(const std::string& name, const std::string& content) {
  unique_fd file{memfd_create(name.c_str(), MFD_CLOEXEC)};
  if (!file) return fail_errno(errno, "Cannot create " + name);
  TRY(write_all(file.get(), content, name));
  return file;
}

outcome<void> add_tree(helper_call::order& what, const archive_part& part, int& next) {
  auto& volume = *part.volume;
  bool overlay = !volume.lower.empty();
  auto stored = TRY(disk_maps_of(volume, part.whole));
  if (!stored.uids.empty()) what.words.insert(what.words.end(), {"uids=" + stored.uids, "gids=" + stored.gids});
  what.words.push_back((overlay ? "overlay=" : part.whole ? "volume=" : "tree=") + part.name);
  for (auto& path : overlay ? std::vector{volume.upper, volume.lower} : std::vector{volume.path}) {
    auto fd = TRY(open_path(path, O_PATH | O_DIRECTORY | O_NOFOLLOW));
    what.descriptors.push_back({std::move(fd), next++});
  }
  return {};
}

// The part stays with the caller: its volume is lent until the helper has ended.
outcome<void> add_part(helper_call::order& what, archive_part& part, int& next) {
  if (part.volume) return add_tree(what, part, next);
  what.words.push_back("file=" + part.name);
  auto file = TRY(part.content ? file_with("part", *part.content) : outcome<unique_fd>{std::move(part.file)});
  what.descriptors.push_back({std::move(file), next++});
  return {};
}

outcome<helper_call::order> unpacker(const char* mode, std::string_view what, const unique_fd& archive,
                                     bool has_large_files = false) {
  auto program = helper_program("troupe-unpack");
  auto file = read_only_as(archive.get(), archive_at);
  if (!program) return tl::unexpected{program.error()};
  if (!file) return tl::unexpected{file.error()};
  helper_call::order out;
  out.noun = "backup unpacker";
  out.words = {*program, mode, std::string{what}, std::to_string(getpid()),
               std::to_string(has_large_files ? disk_bytes_max : unpack_limits{}.bytes_max)};
  out.descriptors.push_back(std::move(*file));
  return out;
}

/// Writes the disk records of the unpacker to the volumes' disks.
class disk_receiver {
public:
  explicit disk_receiver(const std::vector<backup_target>& targets) : targets_{targets} {}

  outcome<void> take(std::string_view bytes) {
    while (!bytes.empty()) {
      if (header_.size() < sizeof record_) {
        auto more = bytes.substr(0, sizeof record_ - header_.size());
        bytes.remove_prefix(more.size());
        if ((header_ += more).size() == sizeof record_) TRY(begin_record());
      } else {
        auto data = bytes.substr(0, record_.length);
        TRY(write_all(disk_.get(), data, "the disk", record_.offset));
        bytes.remove_prefix(data.size());
        record_.offset += data.size();
        record_.length -= data.size();
      }
      if (header_.size() == sizeof record_ && record_.length == 0) header_.clear();
    }
    return {};
  }

private:
  // The unpacker is as untrusted as its archive.
  outcome<void> begin_record() {
    auto before = record_;
    std::memcpy(&record_, header_.data(), sizeof record_);
    if (record_.tree >= targets_.size() || record_.size > disk_bytes_max || record_.offset > record_.size ||
        record_.length > record_.size - record_.offset)
      return fail(fault::invalid, "The backup has a disk that is too large, or longer than its declared size");
    if (!disk_ || before.tree != record_.tree || before.size != record_.size)
      disk_ = TRY(targets_[record_.tree].volume->create_disk(record_.size));
    return {};
  }

  const std::vector<backup_target>& targets_;
  std::string header_;
  disk_record record_;
  unique_fd disk_;
};

outcome<helper_call::order> packer(std::vector<archive_part>& parts, const compression& how, unique_fd archive) {
  auto program = TRY(helper_program("troupe-pack"));
  helper_call::order what;
  what.noun = "packer";
  what.words = {program, std::to_string(getpid()), std::to_string(unpack_limits{}.bytes_max), how.algorithm,
                std::to_string(how.level)};
  what.descriptors.push_back({std::move(archive), archive_at});
  int next = first_part;
  for (auto& each : parts) TRY(add_part(what, each, next));
  return what;
}

outcome<std::string> run(helper_call::order what, const progress_sink& progress, const cancel_token* stop,
                         const skip_sink& skipped = nullptr) {
  auto call = TRY(helper_call::start(std::move(what)));
  auto found = TRY(call.wait(progress, stop));
  if (skipped && !found.skipped.empty()) skipped(found.skipped);
  return std::move(found.text);
}

} // namespace

outcome<std::vector<archive_part>> backup_parts(backup_kind kind, const std::string& name, root_mount volume) {
  const std::pair<std::string, std::string> files[] = {{volume.path + "/nvram", name + "/qemu.nvram"},
                                                       {volume.path + "/state", name + "/troupe.state"},
                                                       {volume.disk, name + ".img"}};
  std::vector<archive_part> out;
  for (auto& [from, to] : files) {
    if (!layout_of(kind).has_disk) break;
    if (kind == backup_kind::disk && from != volume.disk) continue;
    archive_part part{to};
    part.file.reset(::open(from.c_str(), O_RDONLY | O_NOFOLLOW | O_CLOEXEC));
    if (part.file)
      out.push_back(std::move(part));
    else if (errno != ENOENT)
      return fail_errno(errno, "Cannot open " + from);
  }
  if (kind == backup_kind::disk) return out;
  auto tpms = TRY(layout_of(kind).is_instance ? open_tpm_states(volume.written()) : std::vector<tpm_state>{});
  for (auto& [directory, file] : tpms) {
    auto path = std::filesystem::path{name} / directory / tpm_state_file;
    out.emplace(out.begin(), archive_part{path.string()})->file = std::move(file);
  }
  auto& tree = *out.emplace(out.begin(), archive_part{name});
  tree.volume = std::move(volume);
  tree.whole = kind == backup_kind::volume;
  return out;
}

outcome<unique_fd> pack_disk(const root_mount& volume, const std::string& spool, const progress_sink& progress,
                             const cancel_token* stop) {
  auto size = TRY(root_disk_size(volume.disk));
  if (auto most = unpack_limits{}.disk_max; size > most)
    return fail(fault::too_large, "The disk has " + std::to_string(size) +
                                      " bytes, but an image's disk may have at most " + std::to_string(most));
  auto disk = TRY(open_disk_at_rest(volume.disk, false));
  struct stat facts {};
  bool is_device = fstat(disk.get(), &facts) == 0 && S_ISBLK(facts.st_mode);
  // The converter's sandbox mounts its two files, so they need names until it ends, and cannot be devices.
  auto stem = (is_device ? spool : volume.path) + '/' + make_uuid_v4();
  auto raw = stem + ".raw", qcow2 = stem + ".qcow2";
  auto create = [](const std::string& path) -> outcome<unique_fd> {
    unique_fd file{::open(path.c_str(), O_RDWR | O_CREAT | O_EXCL | O_CLOEXEC, 0600)};
    if (!file) return fail_errno(errno, "Cannot create " + path);
    return file;
  };
  auto packed = [&]() -> outcome<unique_fd> {
    if (is_device) {
      auto copy = TRY(create(raw));
      if (ftruncate(copy.get(), static_cast<off_t>(size)) != 0) return fail_errno(errno, "Cannot copy the disk");
      TRY(copy_disk(disk, copy, stop));
      disk = std::move(copy);
    }
    auto file = TRY(create(qcow2));
    TRY(to_qcow2(disk, "raw", size, file, progress, stop));
    return file;
  }();
  unlink(raw.c_str());
  unlink(qcow2.c_str());
  return packed;
}

outcome<uint64_t> pack_archive(std::vector<archive_part> parts, const compression& how, const unique_fd& into,
                               const progress_sink& progress, const cancel_token* stop, sha256_sum* sum) {
  uint64_t size = 0;
  steady_writeback writeback;
  auto ends = TRY(make_pipe());
  auto what = TRY(packer(parts, how, std::move(ends.write)));
  what.output = std::move(ends.read);
  static_cast<void>(fcntl(what.output.get(), F_SETPIPE_SZ, pipe_bytes)); // a smaller one does as well
  what.take = [&](std::string_view bytes) {
    if (sum) sum->add(bytes);
    size += bytes.size();
    return write_all(into.get(), bytes, "the archive").map([&] { writeback.add(into.get(), bytes.size()); });
  };
  TRY(run(std::move(what), progress, stop));
  if (fsync(into.get()) != 0) return fail_errno(errno, "Cannot write the archive to disk");
  return size;
}

outcome<void> stream_archive(std::vector<archive_part> parts, const compression& how, int socket,
                             const progress_sink& progress, const cancel_token* stop) {
  auto archive = TRY(same_as(socket, archive_at));
  return run(TRY(packer(parts, how, std::move(archive.ours))), progress, stop).map([](auto&&) {});
}

outcome<std::string> read_backup_index(const unique_fd& archive, const cancel_token* stop) {
  auto what = unpacker("index", "backup", archive);
  return what ? run(std::move(*what), nullptr, stop) : tl::unexpected{what.error()};
}

outcome<std::string> unpack_backup(backup_kind kind, const unique_fd& archive,
                                   const std::vector<backup_target>& targets, const progress_sink& progress,
                                   const cancel_token* stop, const skip_sink& skipped) {
  auto& layout = layout_of(kind);
  auto what = TRY(unpacker("unpack", layout.word, archive, layout.has_disk));
  int next = first_target;
  for (auto& each : targets) {
    what.words.push_back(each.tree);
    if (kind == backup_kind::disk) continue; // which has no files
    auto fd = TRY(open_path(each.volume->directory(), O_PATH | O_DIRECTORY | O_NOFOLLOW));
    what.descriptors.push_back({std::move(fd), next++});
  }
  disk_receiver disks{targets};
  auto ends = TRY(make_pipe());
  static_cast<void>(fcntl(ends.read.get(), F_SETPIPE_SZ, pipe_bytes)); // a smaller one does as well
  what.output = std::move(ends.read);
  what.descriptors.push_back({std::move(ends.write), disk_records_fd});
  what.take = [&](std::string_view bytes) { return disks.take(bytes); };
  return run(std::move(what), progress, stop, skipped);
}

outcome<std::string> unpack_streams(backup_kind kind, const unique_fd& archive, const std::vector<std::string>& trees,
                                    const std::vector<unique_fd>& files, const progress_sink& progress,
                                    const cancel_token* stop) {
  auto what = TRY(unpacker("streams", layout_of(kind).word, archive, true));
  int next = first_target;
  for (size_t i = 0; i < trees.size(); ++i) {
    auto file = TRY(same_as(files[i].get(), next++));
    what.words.push_back(trees[i]);
    what.descriptors.push_back(std::move(file));
  }
  return run(std::move(what), progress, stop);
}

} // namespace troupe

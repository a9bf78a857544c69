#include "actors/storage/backup_files.hpp"

#include "backends/host/replace_file.hpp"

#include <cerrno>
#include <fcntl.h>
#include <iterator>
#include <unistd.h>

namespace troupe {
namespace {

std::string folder_of(const services& with) { return with.dir.path + "/backups"; }

std::string path_of(const services& with, std::string_view file) { return folder_of(with) + '/' + std::string{file}; }

} // namespace

archive_part text_part(std::string name, std::string content) {
  archive_part out{std::move(name)};
  out.content = std::move(content);
  return out;
}

outcome<void> add_volume(std::vector<archive_part>& to, storage_driver& driver, backup_kind kind,
                         std::string_view snapshot, std::string_view volume) {
  auto root = driver.use(volume_named(volume));
  if (!root) return tl::unexpected{root.error()};
  auto parts = backup_parts(kind, "backup/" + backup_tree(kind, snapshot), std::move(*root));
  if (!parts) return tl::unexpected{parts.error()};
  std::move(parts->begin(), parts->end(), std::back_inserter(to));
  return {};
}

outcome<uint64_t> write_backup(const services& with, const saga_step& step, std::vector<archive_part> parts,
                               const progress_sink& progress, const cancel_token& stop) {
  auto how = parse_compression(get(step.args, "compression"));
  auto folder = open_own_folder(folder_of(with));
  if (!how) return tl::unexpected{how.error()};
  if (!folder) return tl::unexpected{folder.error()};
  std::string file{get(step.args, "file")};
  unique_fd into{openat(folder->get(), file.c_str(), O_RDWR | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600)};
  if (!into) return fail_errno(errno, "Cannot create the backup file");
  auto packed = pack_archive(std::move(parts), *how, into, progress, &stop);
  if (!packed) return tl::unexpected{packed.error()};
  if (auto synced = sync_folder(folder->get(), folder_of(with)); !synced) return tl::unexpected{synced.error()};
  return packed->size;
}

outcome<unique_fd> open_backup(const services& with, std::string_view file) {
  unique_fd opened{open(path_of(with, file).c_str(), O_RDONLY | O_NOFOLLOW | O_CLOEXEC)};
  if (!opened) return fail_errno(errno, "Cannot open the backup file");
  return opened;
}

outcome<void> forget_backup(const services& with, const saga_step& step) {
  if (unlink(path_of(with, get(step.args, "file")).c_str()) != 0 && errno != ENOENT)
    return fail_errno(errno, "Cannot remove the backup file");
  return {};
}

} // namespace troupe

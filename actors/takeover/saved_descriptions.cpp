#include "actors/takeover/saved_descriptions.hpp"

#include "backends/host/replace_file.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <filesystem>

namespace troupe {
namespace {

std::string saved_descriptions_of(const services& with) { return with.dir.path + "/takeover/descriptions"; }

outcome<void> copy_description(const std::string& from, const std::string& to) {
  auto content = TRY(read_whole_file(from));
  unlink(to.c_str());
  auto file = TRY(open_path(to, O_WRONLY | O_CREAT | O_EXCL));
  TRY(write_all(file.get(), content, to));
  return fsync(file.get()) == 0 ? sync_folder_of(to) : fail_errno(errno, "Cannot write " + to);
}

} // namespace

// An empty file stays, by which a container without an image is recognized.
outcome<void> save_description(const services& with, const volume_id& of, const std::string& directory) {
  auto path = directory + "/backup.yaml";
  std::error_code problem;
  if (!std::filesystem::is_regular_file(std::filesystem::symlink_status(path, problem)) ||
      std::filesystem::is_empty(path, problem))
    return {};
  TRY(open_own_folder(saved_descriptions_of(with)));
  auto saved = saved_descriptions_of(with) + '/' + of.name;
  TRY(copy_description(path, saved + ".part"));
  if (rename((saved + ".part").c_str(), saved.c_str()) != 0) return fail_errno(errno, "Cannot write " + saved);
  TRY(sync_folder_of(saved));
  return truncate(path.c_str(), 0) == 0 ? outcome<void>{} : fail_errno(errno, "Cannot empty " + path);
}

outcome<void> return_description(const services& with, const volume_id& of, storage_driver& driver) {
  auto saved = saved_descriptions_of(with) + '/' + of.name;
  if ((of.kind != "containers" && of.kind != "virtual-machines") || access(saved.c_str(), F_OK) != 0) return {};
  auto volume = driver.use(of);
  if (!volume && volume.error().code == fault::not_found) return {}; // it was deleted in Troupe
  return volume.and_then([&](const root_mount& root) { return copy_description(saved, root.path + "/backup.yaml"); });
}

} // namespace troupe

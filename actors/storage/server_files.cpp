#include "actors/storage/server_files.hpp"

#include "actors/config/server_keys.hpp"
#include "actors/records/location.hpp"
#include "actors/storage/pools.hpp"
#include "actors/storage/volume_plans.hpp"
#include "actors/storage/volume_snapshots.hpp"
#include "backends/host/replace_file.hpp"
#include "backends/image/image_files.hpp"
#include "backends/instance/instance_driver.hpp"
#include "messages/try.hpp"

#include <cerrno>
#include <fcntl.h>
#include <filesystem>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe {
namespace {

namespace fs = std::filesystem;

/// Where one value of a key puts the files. The directory may not exist yet.
struct files_place {
  fs::path directory;
  std::shared_ptr<const root_mount> volume = nullptr;

  /// Exists while that operation fills the volume, which was empty before. Only then may its undo remove anything.
  fs::path marker(const std::string& operation) const { return directory.parent_path() / (".incoming-" + operation); }
};

tl::unexpected<error> unreachable(std::string_view key, std::string_view value, const std::string& why) {
  return fail(fault::unavailable,
              "The storage volume " + std::string{value} + " of " + std::string{key} + " is unavailable: " + why);
}

outcome<files_place> open_place(const services& with, std::string_view key, std::string_view value) {
  const char* name = key == images_volume_key ? "images" : "backups";
  if (value.empty()) return files_place{fs::path{with.dir.path} / name};
  auto where = server_volume(value);
  auto root = await_driver(with, where.pool).and_then([&](const driver_ptr& driver) {
    return driver->use(volume_named(where.volume("filesystem")));
  });
  if (!root) return unreachable(key, value, root.error().message);
  return files_place{fs::path{root->path} / name, std::make_shared<root_mount>(*root)};
}

// Only a move creates the directory in a volume. Without it, this is not the volume but an empty mount point.
outcome<files_place> open_filled_place(const services& with, std::string_view key, std::string_view value) {
  auto place = TRY(open_place(with, key, value));
  struct stat found {};
  if (place.volume && (lstat(place.directory.c_str(), &found) != 0 || !S_ISDIR(found.st_mode)))
    return unreachable(key, value, "it has no directory " + place.directory.filename().string());
  return place;
}

/// Without lost+found. Empty if the directory does not exist.
outcome<std::vector<fs::path>> entries_of(const fs::path& directory) {
  std::vector<fs::path> out;
  std::error_code problem;
  for (fs::directory_iterator at{directory, problem}, end; !problem && at != end; at.increment(problem))
    if (at->path().filename() != "lost+found") out.push_back(at->path());
  if (problem && problem.value() != ENOENT) return fail_errno(problem.value(), "Cannot list " + directory.string());
  return out;
}

outcome<void> remove_entry(const fs::path& path) {
  if (std::remove(path.c_str()) != 0 && errno != ENOENT) return fail_errno(errno, "Cannot remove " + path.string());
  return {};
}

outcome<unique_fd> create_file(const fs::path& path) {
  unique_fd file{open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600)};
  if (!file) return fail_errno(errno, "Cannot create " + path.string());
  return file;
}

outcome<void> copy_stored_file(const fs::path& from, const fs::path& to) {
  unique_fd source{open(from.c_str(), O_RDONLY | O_NOFOLLOW | O_CLOEXEC)};
  if (!source) return fail_errno(errno, "Cannot open " + from.string());
  auto size = TRY(size_of(source));
  TRY(remove_entry(to));
  auto target = TRY(create_file(to));
  TRY(copy_range(source, 0, size, target));
  if (fsync(target.get()) != 0) return fail_errno(errno, "Cannot write " + to.string() + " to disk");
  return {};
}

// Works through a descriptor, because a guest that has attached the volume could replace the directory by a link.
outcome<void> empty_place(const files_place& place) {
  unique_fd directory{
      open(place.directory.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC | (place.volume ? O_NOFOLLOW : 0))};
  if (!directory)
    return errno == ENOENT ? outcome<void>{} : fail_errno(errno, "Cannot open " + place.directory.string());
  auto files = TRY(entries_of("/proc/self/fd/" + std::to_string(directory.get())));
  for (auto& file : files) TRY(remove_entry(file));
  TRY(sync_folder(directory.get(), place.directory));
  if (!place.volume) return {};
  TRY(remove_entry(place.directory));
  return sync_folder(place.volume->path);
}

outcome<void> remove_marker(const files_place& place, const std::string& operation) {
  if (!place.volume) return {};
  TRY(remove_entry(place.marker(operation)));
  return sync_folder(place.volume->path);
}

bool is_current(const services& with, mail::FilesStep::Reader step, capnp::Text::Reader value) {
  return server_text(with.db.read(), view(step.getKey())) == view(value);
}

outcome<void> copy_files(const services& with, const std::string& operation, mail::FilesStep::Reader step) {
  if (!is_current(with, step, step.getFrom()))
    return fail(fault::precondition, text(step.getKey()) + " was changed in the meantime");
  auto from = TRY(open_filled_place(with, view(step.getKey()), view(step.getFrom())));
  auto to = TRY(open_place(with, view(step.getKey()), view(step.getTo())));
  if (to.volume) {
    if (!TRY(entries_of(to.volume->path)).empty())
      return fail(fault::invalid, text(step.getKey()) + ": the storage volume " + text(step.getTo()) + " is not empty");
    TRY(create_file(to.marker(operation)));
    TRY(sync_folder(to.volume->path));
  }
  auto directory = TRY(open_own_folder(to.directory));
  auto files = TRY(entries_of(from.directory));
  for (auto& file : files) TRY(copy_stored_file(file, to.directory / file.filename()));
  return sync_folder(directory.get(), to.directory);
}

outcome<void> check_free_for_server(const snapshot& records, std::string_view value) {
  auto where = server_volume(value);
  auto record = own_volume(records, where.key());
  if (!record)
    return fail(fault::invalid, "Project default has no storage volume " + std::string{value} + " on this server");
  if (is_disk(content_of(*record))) return fail(fault::invalid, "The storage volume must be a file system");
  if (!snapshots_of(records, where).empty()) return fail(fault::invalid, "The storage volume must have no snapshots");
  return check_volume_unused(records, where);
}

// If this step is completed long after its commit, the old volume may be deleted, or be the server's again.
outcome<void> drop_old_files(const services& with, const std::string& operation, mail::FilesStep::Reader step) {
  auto key = view(step.getKey());
  if (!is_current(with, step, step.getTo())) return {};
  auto filled = TRY(open_filled_place(with, key, view(step.getTo())));
  TRY(remove_marker(filled, operation));
  auto old = own_volume(with.db.read(), server_volume(view(step.getFrom())).key());
  if (step.getFrom().size() > 0 && !(old && check_not_server_volume(*old))) return {};
  return empty_place(TRY(open_place(with, key, view(step.getFrom()))));
}

void set_server_key(saga& plan, const snapshot& records, const volume_record& volume, std::string_view key) {
  auto at = place_of(volume).key();
  plan.commit.conditions.push_back(unchanged(records, table::custom_volumes, at));
  plan.commit.writes.push_back(put(table::custom_volumes, at, changed(volume, [&](schema::VolumeSpec::Builder v) {
                                     v.setServerKey(std::string{key});
                                   })));
}

} // namespace

outcome<files_directory> locate_files(const services& with, std::string_view key) {
  auto value = server_text(with.db.read(), key);
  auto place = TRY(open_filled_place(with, key, value));
  return files_directory{place.directory, place.volume};
}

outcome<void> plan_file_moves(saga& plan, const snapshot& records, const config_map& before, const config_map& after) {
  if (auto images = get(after, images_volume_key); !images.empty() && images == get(after, backups_volume_key))
    return fail(fault::invalid, "storage.images_volume and storage.backups_volume need different volumes");
  for (auto key : {images_volume_key, backups_volume_key}) {
    std::string from{get(before, key)}, to{get(after, key)};
    if (from == to) continue;
    if (auto old = own_volume(records, server_volume(from).key())) set_server_key(plan, records, *old, "");
    if (!to.empty()) {
      auto usable = [key, to](const snapshot& now) -> outcome<batch> {
        auto free = check_free_for_server(now, to);
        return free ? outcome<batch>{batch{}} : fail(fault::invalid, std::string{key} + ": " + free.error().message);
      };
      TRY(usable(records));
      also_admit(plan, usable);
      set_server_key(plan, records, *own_volume(records, server_volume(to).key()), key);
    }
    auto arguments = [&](mail::FilesStep::Builder step) {
      step.setKey(std::string{key});
      step.setFrom(from);
      step.setTo(to);
    };
    plan.before.push_back(typed_step<mail::FilesStep>("files.copy", arguments));
    plan.after.push_back(typed_step<mail::FilesStep>("files.drop", arguments));
    plan.commit.conditions.push_back(unchanged(records, table_of_server_key(key), std::string{key}));
  }
  return {};
}

outcome<void> do_files_step(const services& with, const std::string& operation, const saga_step& step) {
  auto arguments = arguments_of<mail::FilesStep>(step);
  return step.kind == "files.copy" ? copy_files(with, operation, *arguments)
                                   : drop_old_files(with, operation, *arguments);
}

outcome<void> undo_files_step(const services& with, const std::string& operation, const saga_step& step) {
  auto arguments = arguments_of<mail::FilesStep>(step);
  auto to = view(arguments->getTo());
  if (is_current(with, *arguments, arguments->getTo())) return {}; // a concurrent request has set the same value
  if (!to.empty() && !own_volume(with.db.read(), server_volume(to).key())) return {};
  auto place = TRY(open_place(with, view(arguments->getKey()), to));
  if (place.volume && access(place.marker(operation).c_str(), F_OK) != 0) return {};
  TRY(empty_place(place));
  return remove_marker(place, operation);
}

} // namespace troupe

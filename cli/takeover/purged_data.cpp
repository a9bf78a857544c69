#include "cli/base/fields.hpp"
#include "cli/base/mount_table.hpp"
#include "cli/takeover/inventory.hpp"
#include "cli/takeover/steps.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <filesystem>
#include <pwd.h>

namespace troupe {
namespace {

namespace fs = std::filesystem;
using nlohmann::json;

bool is_within(const fs::path& path, const fs::path& directory) {
  auto relative = path.lexically_normal().lexically_relative(directory);
  return !relative.empty() && *relative.begin() != "..";
}

std::vector<fs::path> purged_directories(const old_server& old) {
  std::vector<fs::path> out{old.is_snap ? "/var/snap/lxd" : old.directory};
  if (auto name = out[0].filename(); out[0].parent_path() == "/var/lib")
    out.insert(out.end(), {"/var/log" / name, "/var/cache" / name});
  if (!old.is_snap) return out;
  while (auto* user = getpwent()) out.push_back(fs::path{user->pw_dir} / "snap/lxd");
  endpwent();
  return out;
}

/// The files that a purge can delete, under any of their paths. It includes what is mounted in a purged directory,
/// because `rm --one-file-system` enters bind mounts.
class purged_area {
public:
  purged_area(const old_server& old, std::string_view mountinfo) : directories_{purged_directories(old)} {
    for (auto line : split_nonempty(mountinfo, '\n'))
      if (auto fields = split(line, ' '); fields.size() > 4)
        mounts_.push_back({mount_field(fields[4]), std::string{fields[2]} + mount_field(fields[3])});
    for (auto& directory : directories_) {
      std::error_code missing;
      auto real = fs::canonical(directory, missing);
      if (missing) continue;
      origins_.push_back(origin_of(real));
      for (auto& mount : mounts_)
        if (is_within(mount.point, real)) origins_.push_back(mount.origin);
    }
  }

  /// False for anything but the absolute path of an existing file or directory.
  bool contains(const fs::path& path) const {
    std::error_code missing;
    if (!path.is_absolute() || !(fs::is_directory(path, missing) || fs::is_regular_file(path, missing))) return false;
    auto origin = origin_of(fs::canonical(path));
    return std::ranges::any_of(directories_, [&](auto& each) { return is_within(path, each); }) ||
           std::ranges::any_of(origins_, [&](auto& each) { return is_within(origin, each); });
  }

private:
  struct mount_entry {
    fs::path point, origin;
  };

  // MAJOR:MINOR/PATH within the file system, which is the same through all bind mounts.
  fs::path origin_of(const fs::path& real) const {
    const mount_entry* top = nullptr;
    for (auto& mount : mounts_)
      if (is_within(real, mount.point) && (!top || is_within(mount.point, top->point))) top = &mount;
    if (!top) return real;
    return real == top->point ? top->origin : top->origin / real.lexically_relative(top->point);
  }

  std::vector<fs::path> directories_, origins_;
  std::vector<mount_entry> mounts_;
};

struct data_path {
  std::string owner, path;
};
using data_paths = std::vector<data_path>;

void add_disk_sources(data_paths& out, const std::string& owner, const json& entry) {
  for (auto devices = entry.value("devices", json::object()); auto& device : devices)
    if (text_of(device, "type") == "disk") out.push_back({"a disk device of " + owner, text_of(device, "source")});
}

outcome<void> add_project_paths(data_paths& out, const server& daemon, const std::string& project) {
  auto query = "?project=" + percent_encoded(project);
  for (auto profiles = TRY(list_at(daemon, "/1.0/profiles" + query)); auto& profile : profiles)
    add_disk_sources(out, "profile " + project + '/' + text_of(profile, "name"), profile);
  for (auto instances = TRY(list_at(daemon, "/1.0/instances" + query)); auto& instance : instances) {
    auto name = project + '/' + text_of(instance, "name");
    add_disk_sources(out, "instance " + name, instance);
    for (auto snapshots = TRY(list_at(daemon, instance_path(instance, "/snapshots"))); auto& taken : snapshots)
      add_disk_sources(out, "snapshot " + name + '/' + text_of(taken, "name"), taken);
  }
  return {};
}

// In a cluster, the source of a pool is shown only for one member.
outcome<void> add_pool_sources(data_paths& out, const server& daemon) {
  json environment = TRY(daemon.get("/1.0")).at("environment");
  auto target = environment.value("server_clustered", false)
                    ? "?target=" + percent_encoded(text_of(environment, "server_name"))
                    : "";
  for (auto urls = TRY(daemon.get("/1.0/storage-pools")); auto& url : urls) {
    auto pool = TRY(daemon.get(url.get<std::string>() + target));
    out.push_back({"storage pool " + text_of(pool, "name"), config_of(pool, "source")});
  }
  return {};
}

// A loop device or a zpool can use a file that no setting names.
void add_host_files(data_paths& out, const takeover_journal& journal) {
  for (auto* name : {"database", "disks", "images", "backups"})
    out.push_back({"Troupe's state directory", journal.state_directory() + '/' + name});
  for (auto& device : fs::directory_iterator{"/sys/block"})
    if (auto file = read_whole_file(device.path() / "loop/backing_file"))
      out.push_back({"/dev/" + device.path().filename().string(), std::string{trimmed(*file, "\n")}});
  for (auto [name, owner] : {std::pair{"/disks", "a loop file of "}, {"/backups", "a backup of "}}) {
    if (!fs::is_directory(fs::symlink_status(journal.old.directory + name))) continue;
    for (auto& file : fs::recursive_directory_iterator{journal.old.directory + name})
      if (fs::is_regular_file(file.symlink_status())) out.push_back({owner + journal.old.title, file.path()});
  }
}

} // namespace

outcome<json> data_lost_by_purge(const takeover_journal& journal) {
  auto daemon = journal.daemon();
  data_paths all;
  TRY(add_pool_sources(all, daemon));
  for (auto projects = TRY(list_at(daemon, "/1.0/projects")); auto& project : projects)
    TRY(add_project_paths(all, daemon, text_of(project, "name")));
  for (auto jobs = TRY(list_at(daemon, "/1.0/backup-jobs")); auto& job : jobs)
    all.push_back({"the repository of backup job " + text_of(job, "name"), config_of(job, "repository")});
  add_host_files(all, journal);
  auto mountinfo = TRY(read_whole_file("/proc/self/mountinfo"));
  purged_area purged{journal.old, mountinfo};
  auto out = json::array();
  for (auto& [owner, path] : all)
    if (purged.contains(path)) out.push_back(path + " (" + owner + ')');
  return out;
}

} // namespace troupe

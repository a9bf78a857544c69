#include "actors/devices/cdi_setup.hpp"

#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <csignal>
#include <poll.h>

namespace troupe {
namespace {

constexpr const char *ldconfig = "/sbin/ldconfig", *library_paths = "/etc/ld.so.conf.d";
constexpr int ldconfig_patience_ms = 120'000;

outcome<std::vector<mount_plan>> cdi_mounts_of(const device_ref& it) {
  std::vector<mount_plan> out;
  if (!is_cdi_device(it.config)) return out;
  auto edits = TRY(cdi_edits_of(it));
  for (auto& mount : edits.mounts)
    out.push_back({.device = it.name,
                   .source = mount.source,
                   .path = mount.path,
                   .propagation = "private",
                   .readonly = mount.readonly});
  return out;
}

/// The mounts of the device, without those of the other devices that the container has before and after the change.
outcome<std::vector<mount_plan>> own_cdi_mounts(const host_device& it) {
  auto out = TRY(cdi_mounts_of(it));
  for (auto& [name, other] : it.change.to.devices) {
    auto has_it = [&, &of = name](auto& from) { return device_in(from, of).contains("type"); };
    if (name == it.name || !std::ranges::all_of(it.change.from, has_it)) continue;
    for (auto& shared : cdi_mounts_of({name, other}).value_or(std::vector<mount_plan>{}))
      std::erase_if(out, [&](auto& mount) { return mount.path == shared.path; });
  }
  return out;
}

/// The files of a running container.
struct container_files {
  instance_driver& driver;
  file_root root;

  bool has(const std::string& path) const { return driver.read_file(root, path).has_value(); }

  outcome<void> create_parents(const std::string& path) const {
    for (auto at = path.find('/', 1); at != path.npos; at = path.find('/', at + 1))
      if (!has(path.substr(0, at))) TRY(driver.write_file(root, path.substr(0, at), {.type = 'd', .mode = 0755}));
    return {};
  }

  // A link is replaced, because it may lead to the library of an older driver. Any other file is the guest's own.
  outcome<void> link(const std::string& path, const std::string& target) const {
    auto there = driver.read_file(root, path);
    if (there && there->type != 'l') return {};
    TRY(there ? driver.remove_file(root, path) : create_parents(path));
    TRY(driver.write_file(root, path, {.type = 'l', .target = target}));
    return {};
  }

  outcome<void> write(const std::string& path, const std::string& content) const {
    auto file = TRY(driver.write_file(root, path, {.mode = 0644}));
    return write_all(file.get(), content, path).and_then([&] { return driver.finish_write(file); });
  }
};

outcome<void> run_ldconfig(const host_device& it) {
  exec_plan plan{.command = {ldconfig}, .environment = {{"PATH", "/usr/sbin:/usr/bin:/sbin:/bin"}}, .cwd = "/"};
  for (auto& stream : plan.stdio) stream = TRY(open_path("/dev/null", O_RDWR));
  auto session = TRY(it.driver().exec(it.change.who.key, it.change.who.leader, std::move(plan)));
  if (pollfd end{session->done_fd(), POLLIN, 0}; ::poll(&end, 1, ldconfig_patience_ms) != 1) {
    static_cast<void>(session->signal(SIGKILL));
    return fail(fault::timed_out, "ldconfig did not end in the container");
  }
  auto status = TRY(session->result());
  return status == 0
             ? outcome<void>{}
             : fail(fault::backend_failed, "ldconfig exited with " + std::to_string(status) + " in the container");
}

outcome<void> link_libraries(const host_device& it, const cdi_edits& edits) {
  auto& who = it.change.who;
  container_files files{it.driver(), {who.leader, {}, who.ids, who.key}};
  for (auto& [path, target] : edits.links) TRY(files.link(path, target));
  // A guest without glibc has no cache of libraries.
  if (edits.library_directories.empty() || !files.has(ldconfig) || !files.has(library_paths)) return {};
  TRY(files.write(std::string{library_paths} + "/00-troupe-" + it.name + ".conf",
                  joined(edits.library_directories, "\n") + '\n'));
  return run_ldconfig(it);
}

} // namespace

outcome<cdi_edits> cdi_edits_of(const device_ref& it) { return it.named(read_cdi_device(std::string{it.get("id")})); }

outcome<void> add_cdi_mounts(const host_device& it, boot_plan& plan) {
  if (!is_cdi_device(it.config)) return {};
  for (auto& mount : TRY(cdi_mounts_of(it)))
    if (std::ranges::count(plan.mounts, mount.path, &mount_plan::path) == 0) plan.mounts.push_back(mount);
  auto edits = TRY(cdi_edits_of(it));
  for (auto& [name, value] : edits.environment) plan.config.emplace("environment." + name, value);
  return {};
}

outcome<void> plug_cdi_mounts(const host_device& it) {
  for (auto& mount : TRY(own_cdi_mounts(it))) TRY(it.driver().plug(it.change.who, mount));
  return {};
}

// Without its specification the mounts are not known. They give no access to the GPU, and go when the container stops.
outcome<void> unplug_cdi_mounts(const host_device& it) {
  for (auto& mount : own_cdi_mounts(it).value_or(std::vector<mount_plan>{}))
    TRY(it.driver().unplug(it.change.who, mount));
  return {};
}

outcome<void> link_cdi_libraries(const host_device& it) {
  return is_cdi_device(it.config) ? it.named(link_libraries(it, TRY(cdi_edits_of(it)))) : outcome<void>{};
}

} // namespace troupe

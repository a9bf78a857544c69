#include "actors/devices/host_device.hpp"
#include "actors/storage/pools.hpp"
#include "backends/host/virtual_tpm.hpp"
#include "backends/storage/tpm_state.hpp"
#include "runtime/process.hpp"

#include <cerrno>
#include <csignal>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <poll.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

namespace troupe {
namespace {

namespace fs = std::filesystem;

constexpr device_kind_spec tpm_kinds[] = {
    {"tpm", "", "An emulated TPM (swtpm), with its state in the instance's volume"},
};

// clang-format off
constexpr config_key tpm_options[] = {
    {"path", forms::path, "", "Path of the node, such as /dev/tpm0; required for containers"},
    {"pathrm", forms::path, "", "Containers: path of the resource manager's node, such as /dev/tpmrm0"},
};
// clang-format on

constexpr char program[] = "/usr/bin/swtpm";
constexpr int tpm_fd = 3, state_fd = 4, end_wait_ms = 5000;
constexpr uid_t nobody_uid = 65534; // for privileged instances: a TPM needs no privileges

/// Beside the root file system in the instance's volume: `state` is the process's, `nodes` ours.
struct tpm_directory {
  root_mount volume; // keeps the volume mounted; the process holds its state open itself
  fs::path path;
};

outcome<tpm_directory> directory_of(services& with, const std::string& key, const std::string& name) {
  auto records = with.db.read();
  auto spec = load<schema::InstanceSpec>(records, table::instances, id_of_key(records, key));
  if (!spec) return fail(fault::not_found, "Instance not found");
  auto driver = TRY(await_driver(with, spec->read([](auto s) { return text(s.getPool()); })));
  auto volume = TRY(driver->use(volume_named(key)));
  auto path = TRY(prepare_tpm_directory(volume.written(), name));
  return tpm_directory{std::move(volume), path};
}

// The log prefix identifies the process. It gets its state as a descriptor, as it cannot enter the parent directories.
std::vector<std::string> command_of(services& with, const std::string& key, const std::string& name, uid_t runs_as) {
  return {program,
          "chardev",
          "--tpm2",
          "--tpmstate",
          "dir=/proc/self/fd/" + std::to_string(state_fd),
          "--fd",
          std::to_string(tpm_fd),
          "--runas",
          std::to_string(runs_as),
          "--flags",
          "not-need-init",
          "--locality",
          "allow-set-locality", // as the kernel's proxy wants it
          "--log",
          "file=/dev/null,level=0,prefix=troupe-" + with.dir.id + "-" + key + "." + name};
}

uid_t user_of(const live_instance& it) { return it.ids.size > 0 && it.ids.host > 0 ? it.ids.host : nobody_uid; }

outcome<unique_fd> open_state(const fs::path& directory, uid_t owner) {
  auto state = directory / "state";
  std::error_code problem;
  unique_fd fd{::open(state.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)};
  if (!fd || ::fchmod(fd.get(), 0700) < 0 || ::fchown(fd.get(), owner, owner) < 0)
    return fail_errno(errno, "Cannot open " + state.string());
  // The instance may have had other ids before.
  for (auto& file : fs::directory_iterator{state, problem})
    if (::fchownat(fd.get(), file.path().filename().c_str(), owner, owner, AT_SYMLINK_NOFOLLOW) < 0)
      return fail_errno(errno, "Cannot change the owner of " + file.path().string());
  return fd;
}

// The file is created again: one that came with the volume may be a link to a file of the host or of the guest.
outcome<void> keep(const fs::path& directory, const tpm_numbers& n) {
  auto path = directory / "nodes";
  if (::unlink(path.c_str()) != 0 && errno != ENOENT) return fail_errno(errno, "Cannot replace " + path.string());
  if (std::ofstream{path} << n.major << ' ' << n.minor << ' ' << n.manager_major << ' ' << n.manager_minor << '\n'
                          << std::flush)
    return {};
  return fail(fault::backend_failed, "Cannot write " + path.string());
}

std::optional<tpm_numbers> kept(const fs::path& directory) {
  if (std::error_code problem; !fs::is_regular_file(fs::symlink_status(directory / "nodes", problem)))
    return std::nullopt;
  std::ifstream in{directory / "nodes"};
  tpm_numbers n;
  if (in >> n.major >> n.minor >> n.manager_major >> n.manager_minor) return n;
  return std::nullopt;
}

std::vector<node_plan> tpm_nodes(const device_ref& it, const tpm_numbers& n) {
  std::vector<node_plan> out{{it.name, std::string{it.get("path")}, 'c', n.major, n.minor, 0600}};
  if (it.has("pathrm"))
    out.push_back({it.name, std::string{it.get("pathrm")}, 'c', n.manager_major, n.manager_minor, 0600});
  return out;
}

outcome<void> unplug_nodes(const host_device& it, const tpm_numbers& numbers) {
  for (auto& node : tpm_nodes(it, numbers)) TRY(it.with.containers.unplug(it.change.who, node));
  return {};
}

void end_process(const std::vector<std::string>& command) {
  auto pid = find_process(command);
  unique_fd process{pid > 0 ? static_cast<int>(syscall(SYS_pidfd_open, pid, 0)) : -1};
  if (!process || find_process(command) != pid) return;
  syscall(SYS_pidfd_send_signal, process.get(), SIGTERM, nullptr, 0);
  pollfd end{process.get(), POLLIN, 0};
  poll(&end, 1, end_wait_ms);
}

outcome<forwarder_ptr> spawn_tpm(services& with, const fs::path& directory, uid_t owner,
                                 const std::vector<std::string>& command, const std::function<void()>& ended) {
  auto tpm = TRY(make_virtual_tpm());
  auto state = TRY(open_state(directory, owner));
  child_spec spec;
  spec.command = command;
  spec.descriptors = {{tpm.end.get(), tpm_fd}, {state.get(), state_fd}};
  auto started = spawn(with.io, spec, [ended](child_exit) { ended(); });
  if (!started && started.error().code == fault::not_found)
    return fail(fault::unsupported, std::string{program} + " is missing on this host; install the package swtpm");
  forwarder_ptr process = TRY(std::move(started));
  tpm.end.reset(); // so that the kernel's TPM ends with the process
  auto up = await_tpm(tpm).and_then([&](const tpm_numbers& numbers) { return keep(directory, numbers); });
  if (!up) process->signal(SIGKILL);
  return up.map([&] { return process; });
}

// A container's TPM has a "path", and is an unprivileged swtpm process that outlives reboots and daemon restarts. A
// VM's TPM has no path, and its driver runs the process.
class tpm_device final : public device_type {
public:
  using device_type::device_type;

  outcome<void> validate_for(const device_ref& it, schema::InstanceType type, const expansion& in) const override {
    if (type == schema::InstanceType::CONTAINER)
      return it.has("path") ? outcome<void>{} : it.bad("\"path\" is required");
    for (auto& [name, device] : in.devices)
      if (name < it.name && get(device, "type") == "tpm") return it.bad("a VM can have only one TPM");
    return it.forbid({"path", "pathrm"}, "is for containers only");
  }

  outcome<void> validate_live(const device_ref& it, const config_map& other) const override {
    if (it.has("path") || it.config == other) return {};
    return fail(fault::wrong_state,
                "The TPM of a VM cannot be added or removed while the VM is running; stop it first");
  }

  bool can_migrate(const config_map&) const override { return true; }

  outcome<void> add_to(const host_device& it, boot_plan& plan) const override {
    if (!it.change.is_vm()) return {};
    auto directory = TRY(prepare_tpm_directory(plan.root.written(), it.name));
    plan.tpm = {it.name, directory + "/state"};
    return {};
  }

  bool has_helper(const config_map& tpm) const override { return !get(tpm, "path").empty(); }

  outcome<forwarder_ptr> start_helper(const host_device& it, std::function<void()> ended) const override {
    auto& who = it.change.who;
    auto directory = TRY(it.named(directory_of(it.with, who.key, it.name)));
    auto command = command_of(it.with, who.key, it.name, user_of(who));
    auto before = kept(directory.path);
    if (before) TRY(unplug_nodes(it, *before));
    forwarder_ptr process;
    if (auto pid = before ? find_process(command) : 0)
      if (auto found = adopt(it.with.io, pid, process_start_time(pid), ended)) process = std::move(*found);
    if (!process) {
      end_process(command); // one whose device numbers were not recorded
      process = TRY(it.named(spawn_tpm(it.with, directory.path, user_of(who), command, ended)));
    }
    for (auto& node : tpm_nodes(it, kept(directory.path).value_or(tpm_numbers{})))
      if (auto done = it.with.containers.plug(who, node); !done) {
        process->signal(SIGTERM);
        return tl::unexpected{done.error()};
      }
    return process;
  }

  outcome<void> unplug(const host_device& it) const override {
    if (!has_helper(it.config)) return device_type::unplug(it);
    auto helper = it.change.running.extract(it.name); // so that it is not restarted
    auto& who = it.change.who;
    auto directory = directory_of(it.with, who.key, it.name);
    if (auto numbers = directory ? kept(directory->path) : std::nullopt) TRY(unplug_nodes(it, *numbers));
    end_process(command_of(it.with, who.key, it.name, user_of(who)));
    return {};
  }
};
constexpr tpm_device the_tpm_device{tpm_kinds, tpm_options};

} // namespace

const device_type& tpm_type = the_tpm_device;

void end_tpms(services& with, const std::string& key, const device_map& devices) {
  for (auto& [name, device] : devices) {
    if (get(device, "type") != "tpm" || !tpm_type.has_helper(device)) continue;
    auto directory = directory_of(with, key, name);
    struct stat owner {};
    if (directory && stat((directory->path / "state").c_str(), &owner) == 0)
      end_process(command_of(with, key, name, owner.st_uid));
  }
}

} // namespace troupe

#include "backends/instance/qemu/machine_shares.hpp"

#include "backends/image/helper_call.hpp"
#include "backends/instance/beneath.hpp"
#include "backends/instance/id_maps.hpp"
#include "backends/instance/qemu/helper/start_order.hpp"
#include "backends/instance/qemu/launch.hpp"
#include "backends/storage/ids/disk_ids.hpp"
#include "backends/storage/tree.hpp"
#include "backends/storage/tree_walk.hpp"
#include "messages/try.hpp"
#include "runtime/base/host_programs.hpp"

#include <cerrno>
#include <fcntl.h>
#include <unistd.h>

namespace troupe::qemu {
namespace {

constexpr const char* socket_name = "share";

struct meeting {
  unique_fd ours, theirs; // connected; listening
};

/// He takes one connection, which is made already: nobody else can have it.
outcome<meeting> make_meeting(const std::string& directory) {
  auto listening = listen_in(directory, socket_name);
  if (!listening) return tl::unexpected{listening.error()};
  auto connected = connect_in(directory, socket_name);
  ::unlink((directory + "/" + socket_name).c_str());
  if (!connected) return tl::unexpected{connected.error()};
  return meeting{std::move(*connected), std::move(*listening)};
}

std::string flags_of(const mount_plan& plan) {
  std::string out{'-'};
  if (plan.readonly) out.push_back(is_readonly);
  if (plan.recursive) out.push_back(is_recursive);
  if (plan.shift) out.push_back(is_shifted);
  return out;
}

// Both the virtiofsd that came with QEMU and its successor take these.
std::vector<std::string> command_of(const mount_plan& plan) {
  return {"virtiofsd",
          "--fd=" + std::to_string(first_descriptor),
          "--rlimit-nofile=0",
          "--thread-pool-size=" + std::to_string(plan.threads),
          "-o",
          "source=/shared",
          "-o",
          "sandbox=chroot", // the others are made around it
          "-o",
          "xattr,announce_submounts"};
}

} // namespace

outcome<unique_fd> start_server(const share_host& host, std::vector<std::string> command, const std::string& flags,
                                const id_range& ids, unique_fd folder, unique_fd socket, const char* verb) {
  command[0] = TRY(require_program(command[0]));
  auto maps = maps_of(ids, "");
  if (!maps) return tl::unexpected{maps.error()};
  auto output = bounded_output();
  if (!output) return tl::unexpected{output.error()};
  auto printed = same_as(output->get(), output_descriptor);
  if (!printed) return tl::unexpected{printed.error()};
  helper_call::order what;
  what.noun = "start of " + command[0];
  what.words = {host.helper, verb, flags, maps->uids, std::to_string(host.groups.size())};
  what.words.insert(what.words.end(), host.groups.begin(), host.groups.end());
  what.words.insert(what.words.end(), command.begin(), command.end());
  what.descriptors.push_back({std::move(folder), directory_descriptor});
  what.descriptors.push_back(std::move(*printed));
  what.descriptors.push_back({std::move(socket), first_descriptor});
  auto call = helper_call::start(std::move(what));
  auto done = call ? call->wait({}) : tl::unexpected{call.error()};
  if (!done) return tl::unexpected{done.error()};
  return std::move(*output);
}

outcome<std::string> hand_over_directory(const unique_fd& directory, const id_range& ids) {
  bool can_map = TRY(supports_idmapped_mounts("/proc/self/fd/" + std::to_string(directory.get())));
  auto give = [owner = can_map ? 0 : ids.host](const tree_entry& entry) -> outcome<unique_fd> {
    if (::fchownat(entry.parent, entry.name, owner, owner, AT_SYMLINK_NOFOLLOW) == 0) return unique_fd{};
    return fail_errno(errno, std::string{"Cannot change the owner of "} + entry.name);
  };
  TRY(give({directory.get(), ".", DT_DIR}));
  TRY(walk_tree(unique_fd{open_below(directory.get(), ".", O_RDONLY)}, give));
  return can_map ? std::string{is_shifted} : "-";
}

outcome<std::optional<machine_share>> start_share(const share_host& host, const mount_plan& plan, const id_range& ids) {
  auto refused = [&plan](fault code, const std::string& why) {
    return fail(code, "Device \"" + plan.device + "\": " + why);
  };
  auto folder = open_beneath(plan.source, plan.beneath, O_PATH | O_DIRECTORY, plan.user);
  if (!folder && errno == ENOENT && !plan.required) return std::nullopt;
  if (!folder && errno == ENOTDIR)
    return refused(fault::invalid,
                   plan.source + " is not a directory; a block disk of a virtual machine must not have a \"path\"");
  if (!folder) return refused(fail_errno(errno, "").value().code, "cannot open " + plan.source);
  auto sockets = make_meeting(host.directory);
  if (!sockets) return refused(sockets.error().code, sockets.error().message);
  auto done = start_server(host, command_of(plan), flags_of(plan), ids, std::move(folder), std::move(sockets->theirs));
  if (!done) return refused(done.error().code, done.error().message);
  return machine_share{plan, std::move(sockets->ours), std::move(*done)};
}

std::string share_tag(const std::string& device, hardware_layout hardware) {
  // No other device has a tag that starts with a dot and is no digest.
  return part_name(hardware == hardware_layout::lxd && device == agent_share ? "." : "", device);
}

json share_device(const mount_plan& plan, hardware_layout hardware, std::string_view bus, const std::string& port) {
  json out{{"driver", "vhost-user-fs-" + std::string{bus}},
           {"id", device_id(plan.device)},
           {"chardev", share_backend(plan.device)},
           {"tag", share_tag(plan.device, hardware)}};
  if (!port.empty()) out["bus"] = port;
  return out;
}

} // namespace troupe::qemu

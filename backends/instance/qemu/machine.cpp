#include "backends/instance/qemu/machine.hpp"

#include "backends/instance/qemu/machine_devices.hpp"
#include "backends/instance/qemu/machine_servers.hpp"
#include "backends/instance/qemu/machine_state.hpp"
#include "backends/instance/qemu/qmp_values.hpp"
#include "backends/instance/sockets.hpp"
#include "backends/storage/root_disk.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <atomic>
#include <chrono>
#include <condition_variable>
#include <cstring>
#include <fcntl.h>
#include <mutex>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/stat.h>

namespace troupe::qemu {
namespace {

constexpr std::chrono::seconds guest_patience{10}; // for a guest to let go of a device
constexpr size_t picture_max = 64 << 20;           // bytes

struct news_row {
  const char* event;
  const char* what;
};
constexpr news_row told[] = {
    {"SHUTDOWN", "shutdown"},         {"RESET", "reset"},  {"GUEST_PANICKED", "panicked"},
    {"BLOCK_IO_ERROR", "disk-error"}, {"STOP", "stopped"}, {"RESUME", "resumed"},
};

/// The cause, in QEMU's word for it.
std::string detail_of(const json& data) {
  if (auto reason = text_of(data, "reason"); !reason.empty()) return reason;
  return text_of(data, "action");
}

error named(const std::string& device, error why) {
  why.message = "Device \"" + device + "\": " + why.message;
  return why;
}

} // namespace

struct machine::deletions {
  std::mutex lock;
  std::condition_variable changed;
  std::set<std::string> awaited; // by somebody; taken out when QEMU told
};

outcome<std::shared_ptr<machine>> machine::open(socket_loop& loop, std::string key, std::string directory,
                                                machine_process process, news_sink news) {
  auto socket = TRY(connect_in(directory, "qmp"));
  auto gone = std::make_shared<deletions>();
  auto jobs = std::make_shared<job_watch>();
  auto heard = [key, gone, jobs, news](const std::string& event, const json& data) {
    jobs->hear(event, data);
    if (event == "DEVICE_DELETED") {
      std::lock_guard hold{gone->lock};
      gone->awaited.erase(text_of(data, "device"));
      gone->changed.notify_all();
    }
    for (const auto& row : told)
      if (event == row.event && news) news({key, row.what, detail_of(data)});
  };
  auto qmp = qmp_client::open(loop, std::move(socket), heard);
  auto console = std::make_shared<machine_console>(loop, qmp, directory + "/console");
  return std::shared_ptr<machine>{new machine{process, read_guest_hardware(directory), std::move(qmp),
                                              std::move(console), std::move(jobs), std::move(gone),
                                              make_qemu_agent(directory + "/" + qemu_agent_name)}};
}

std::shared_ptr<basic_agent> machine::anybody_inside() {
  if (agent && agent->connected()) return agent;
  auto ports = qmp->call("query-chardev");
  if (!ports) return nullptr;
  for (const auto& each : *ports)
    if (text_of(each, "label") == qemu_agent_name && member_of(each, "frontend-open") == true) return qemu_agent_;
  return nullptr;
}

outcome<bool> machine::has(const std::string& device) {
  auto list = TRY(qmp->call("qom-list", {{"path", peripherals}}));
  for (const auto& each : list)
    if (text_of(each, "name") == device) return true;
  return false;
}

outcome<hardware_layout> machine::hardware() {
  return has(lxd_layout_marker).map([](bool marked) {
    return marked ? hardware_layout::lxd : hardware_layout::legacy;
  });
}

/// Asks for what is plugged in where, not for what the guest has found of it.
outcome<std::set<std::string>> machine::taken_places() {
  std::set<std::string> taken;
  for (const auto& each : TRY(qmp->call("qom-list", {{"path", peripherals}})))
    if (auto name = text_of(each, "name"); name.starts_with("dev-") || name.starts_with("usb-"))
      taken.insert(TRY(place_of(*qmp, name)));
  return taken;
}

/// Empty: there are no ports, and QEMU finds a place.
outcome<std::string> machine::free_port(port_use use) {
  auto layout = TRY(hardware());
  auto taken = TRY(taken_places());
  int ports = 0;
  for (const auto& each : TRY(qmp->call("qom-list", {{"path", peripherals}})))
    ports += text_of(each, "name").starts_with(port_prefix);
  if (ports == 0) return std::string{};
  for (int port : port_order(layout, use, ports))
    if (!taken.contains(port_name(port))) return port_name(port);
  return fail(fault::unsupported, "The virtual machine has no free slot for another device");
}

// A USB drive is connected only when it has its medium.
outcome<void> machine::add_drive_devices(const drive_plan& drive, const drive_file& file) {
  bool usb = drive.bus == "usb";
  auto place = usb                 ? TRY(free_place_on(drive.bus, guest, TRY(taken_places())))
               : needs_port(drive) ? TRY(free_port(port_use::other))
                                   : "";
  if (auto thread = io_thread_of(drive, guest.arch()); !thread.is_null()) {
    qmp->post("object-del", {{"id", thread["id"]}});
    TRY(qmp->call("object-add", thread));
  }
  for (auto& device : TRY(drive_devices(drive, file, guest, place, std::nullopt))) TRY(qmp->call("device_add", device));
  auto path = std::string{peripherals} + "/" + device_id(drive.device);
  return usb ? only_success(qmp->call("qom-set", {{"path", path}, {"property", "attached"}, {"value", true}}))
             : outcome<void>{};
}

outcome<void> machine::add(const drive_plan& plan) {
  auto drive = on_bus(plan, guest);
  auto there = TRY(has(device_id(drive.device)));
  if (there) return {};
  if (drive.bus == "sata")
    return tl::unexpected{named(drive.device, {fault::wrong_state, "a SATA drive cannot be added to a running VM; "
                                                                   "stop it, or set io.bus to usb or nvme"})};
  auto file = TRY(open_drive(drive, guest.disk_mark));
  auto set = qmp->call("add-fd", json::object(), file.fd.get());
  if (!set) return tl::unexpected{named(drive.device, set.error())};
  auto number = number_of(*set, "fdset-id", -1);
  // An interrupted hot-plug may have left these.
  qmp->post("blockdev-del", {{"node-name", drive_node(drive.device)}});
  qmp->post("object-del", {{"id", limit_group(drive.file)}});
  auto path = "/dev/fdset/" + std::to_string(number);
  auto done = only_success(qmp->call("object-add", limit_object(drive)))
                  .and_then([&] { return only_success(qmp->call("blockdev-add", drive_backend(drive, file, path))); })
                  .and_then([&] { return add_drive_devices(drive, file); });
  qmp->post("remove-fd", {{"fdset-id", number}}); // the block node has its own
  if (done) return {};
  static_cast<void>(remove(drive));
  return tl::unexpected{named(drive.device, done.error())};
}

outcome<void> machine::remove_device(const std::string& device, const std::vector<std::string>& inner) {
  std::set<std::string> all{inner.begin(), inner.end()};
  all.insert(device);
  {
    std::lock_guard hold{deletions_->lock};
    deletions_->awaited.insert(all.begin(), all.end());
  }
  auto asked = qmp->call("device_del", {{"id", device}});
  bool pending = asked || asked.error().message.find("in the process of unplug") != std::string::npos;
  std::unique_lock hold{deletions_->lock};
  auto are_gone = [&] { return std::ranges::none_of(all, [&](auto& id) { return deletions_->awaited.contains(id); }); };
  if (pending && deletions_->changed.wait_for(hold, guest_patience, are_gone)) return {};
  for (auto& id : all) deletions_->awaited.erase(id);
  if (pending) return fail(fault::timed_out, "The guest does not release the device");
  return asked.error().code == fault::not_found ? outcome<void>{} : tl::unexpected{asked.error()};
}

outcome<void> machine::remove(const drive_plan& drive) {
  if (place_of(*qmp, device_id(drive.device)).value_or("").starts_with(sata_prefix))
    return tl::unexpected{
        named(drive.device, {fault::wrong_state, "a SATA drive cannot be removed from a running VM; stop it first"})};
  std::vector<std::string> medium;
  if (TRY(has(usb_medium_id(drive.device)))) medium.push_back(usb_medium_id(drive.device));
  if (auto done = remove_device(device_id(drive.device), medium); !done)
    return tl::unexpected{named(drive.device, done.error())};
  auto nodes = qmp->call("query-named-block-nodes", {{"flat", true}});
  if (!nodes) return tl::unexpected{named(drive.device, nodes.error())};
  for (const auto& node : *nodes) {
    if (text_of(node, "node-name") != drive_node(drive.device)) continue;
    auto done = qmp->call("blockdev-del", {{"node-name", drive_node(drive.device)}});
    if (!done) return tl::unexpected{named(drive.device, done.error())};
  }
  qmp->post("object-del", {{"id", limit_group(drive.file)}});
  if (auto thread = io_thread_of(drive, guest.arch()); !thread.is_null())
    qmp->post("object-del", {{"id", thread["id"]}});
  return {};
}

outcome<void> machine::press_power_button() {
  using clock = std::chrono::steady_clock;
  constexpr std::chrono::milliseconds between_presses{500};
  constexpr std::chrono::seconds forgotten_after{5}; // the stop was cancelled
  auto again = fail(fault::busy, "The power button must be pressed once more");
  auto since = clock::now() - first_press_.load();
  if (guest.windows && since < between_presses) return again;
  TRY(qmp->call("system_powerdown"));
  if (!guest.windows || since < forgotten_after) return {};
  first_press_ = clock::now();
  return again;
}

outcome<void> machine::have_processors(unsigned count) {
  auto hotpluggable = qmp->call("query-hotpluggable-cpus"); // QEMU adds none to an aarch64 VM
  auto slots = hotpluggable ? *hotpluggable : TRY(qmp->call("query-cpus-fast"));
  std::vector<json> free; // the last first, as QEMU tells them
  for (const auto& slot : slots)
    if (!slot.contains("qom-path")) free.push_back(slot);
  auto has = slots.size() - free.size();
  if (count > slots.size())
    return fail(fault::unsupported, "limits.cpu: a running virtual machine cannot have more than " +
                                        std::to_string(slots.size()) + " CPUs; stop it first");
  for (; has < count; ++has, free.pop_back()) {
    auto device = member_of(free.back(), "props");
    device["driver"] = text_of(free.back(), "type");
    device["id"] = "cpu" + std::to_string(has);
    auto added = qmp->call("device_add", device);
    if (!added) return tl::unexpected{added.error()};
  }
  return {};
}

outcome<void> machine::limit(const disk_limit& disk) {
  auto values = limit_values(disk.read_bytes, disk.read_ops, disk.write_bytes, disk.write_ops);
  auto set =
      qmp->call("qom-set", {{"path", "/objects/" + limit_group(disk.path)}, {"property", "limits"}, {"value", values}});
  if (!set && set.error().code == fault::not_found) return {}; // one that was not required
  if (!set) return tl::unexpected{set.error()};
  struct stat file {};
  if (::stat(disk.path.c_str(), &file) != 0 || !(S_ISREG(file.st_mode) || S_ISBLK(file.st_mode))) return {};
  if (S_ISBLK(file.st_mode))
    file.st_size = static_cast<off_t>(TRY(open_path(disk.path, O_RDONLY | O_NONBLOCK).and_then(disk_size)));
  auto nodes = TRY(qmp->call("query-named-block-nodes", {{"flat", true}}));
  for (const auto& node : nodes) {
    if (text_of(node, "node-name") != drive_node(disk.device)) continue;
    if (member_of(node, "ro") == true || file.st_size <= number_of(member_of(node, "image"), "virtual-size")) continue;
    auto grown = qmp->call("block_resize", {{"node-name", drive_node(disk.device)}, {"size", file.st_size}});
    if (!grown) return tl::unexpected{named(disk.device, grown.error())};
  }
  return {};
}

outcome<void> machine::add(const nic_plan& plan) {
  const auto& name = name_of(plan);
  auto there = TRY(has(device_id(name)));
  if (there) return {};
  auto nic = TRY(with_queues(on_bus(plan, guest), guest.arch(), TRY(qmp->call("query-cpus-fast")).size()));
  if (nic.queues.empty())
    return fail(fault::unsupported, "Device \"" + name + "\": virtual machines do not support this NIC type");
  auto port = free_port(port_use::nic);
  if (!port) return tl::unexpected{named(name, port.error())};
  auto vhost = TRY(open_vhost_net(nic, launched_accelerator(process.pid) == "kvm"));
  qmp->post("netdev_del", {{"id", nic_backend(name)}}); // left by an interrupted hot-plug
  std::vector<std::string> taps, vhosts;
  auto pass = [&](std::vector<std::string>& names, const char* kind, const unique_fd& fd) {
    names.push_back(part_name(kind + std::to_string(names.size()) + "-", name));
    return only_success(qmp->call("getfd", {{"fdname", names.back()}}, fd.get()));
  };
  for (const auto& queue : nic.queues)
    if (auto passed = pass(taps, "queue", *queue); !passed) return tl::unexpected{named(name, passed.error())};
  for (const auto& each : vhost)
    if (auto passed = pass(vhosts, "vhost", each); !passed) return tl::unexpected{named(name, passed.error())};
  auto done = only_success(qmp->call("netdev_add", nic_backend_object(nic, taps, vhosts))).and_then([&] {
    return only_success(qmp->call("device_add", nic_device(nic, guest, *port, true)));
  });
  if (done) return {};
  qmp->post("netdev_del", {{"id", nic_backend(name)}});
  return tl::unexpected{named(name, done.error())};
}

outcome<void> machine::remove(const nic_plan& nic) {
  if (auto done = remove_device(device_id(name_of(nic))); !done)
    return tl::unexpected{named(name_of(nic), done.error())};
  auto done = qmp->call("netdev_del", {{"id", nic_backend(name_of(nic))}});
  if (!done && done.error().code != fault::not_found) return tl::unexpected{named(name_of(nic), done.error())};
  return {};
}

outcome<void> machine::add(machine_share share, hardware_layout layout) {
  const auto& name = share.plan.device;
  auto port = free_port(port_use::other);
  if (!port) return tl::unexpected{named(name, port.error())};
  auto backend = share_backend(name);
  auto passed = qmp->call("getfd", {{"fdname", backend}}, share.socket.get());
  if (!passed) return tl::unexpected{named(name, passed.error())};
  json address{{"type", "fd"}, {"data", {{"str", backend}}}};
  json socket{{"type", "socket"}, {"data", {{"addr", address}, {"server", false}}}};
  auto done = only_success(qmp->call("chardev-add", {{"id", backend}, {"backend", socket}})).and_then([&] {
    return only_success(qmp->call("device_add", share_device(share.plan, layout, guest.arch().bus, *port)));
  });
  if (done) return {};
  qmp->post("chardev-remove", {{"id", backend}});
  std::vector<unique_fd> printed;
  printed.push_back(std::move(share.output));
  auto why = named(name, done.error());
  why.message += failed_server(why.message, printed);
  return tl::unexpected{std::move(why)};
}

outcome<bool> machine::is_served(const std::string& device) {
  auto list = TRY(qmp->call("query-chardev"));
  for (const auto& each : list)
    if (text_of(each, "label") == share_backend(device)) return !text_of(each, "filename").starts_with("disconnected");
  return false;
}

outcome<void> machine::show(const share_host& host, const mount_plan& folder, const id_range& ids) {
  auto layout = TRY(hardware());
  auto there = has(device_id(folder.device)), served = is_served(folder.device);
  if (!there) return tl::unexpected{there.error()};
  if (!served) return tl::unexpected{served.error()};
  if (!*there || !*served) {
    TRY(hide(folder)); // left by an interrupted hot-plug
    auto share = TRY(start_share(host, folder, ids));
    if (!share) return {};
    TRY(add(std::move(*share), layout));
  }
  if (!agent || !agent->connected()) return {}; // it will be mounted when somebody is inside
  auto mounted = agent->mount(share_tag(folder.device, layout), folder.path, folder.readonly);
  return mounted ? mounted : tl::unexpected{named(folder.device, mounted.error())};
}

outcome<void> machine::hide(const mount_plan& folder) {
  auto layout = TRY(hardware());
  auto served = TRY(is_served(folder.device));
  auto unmount = [&]() -> outcome<void> {
    if (!agent || !agent->connected()) return {};
    auto done = agent->unmount(share_tag(folder.device, layout), folder.path);
    return done ? done : tl::unexpected{named(folder.device, done.error())};
  };
  if (served) TRY(unmount());
  auto let_go = remove_device(device_id(folder.device));
  if (!let_go && !served && let_go.error().code == fault::timed_out)
    let_go = fail(fault::in_use,
                  "virtiofsd has died, and a process in the guest is waiting for it; restart the virtual machine");
  if (!let_go) return tl::unexpected{named(folder.device, let_go.error())};
  if (!served) // only now nobody waits for an answer any more
    TRY(unmount());
  auto done = qmp->call("chardev-remove", {{"id", share_backend(folder.device)}});
  bool gone = !done && done.error().message.find("not found") != std::string::npos;
  return done || gone ? outcome<void>{} : tl::unexpected{named(folder.device, done.error())};
}

outcome<void> machine::has_screen() {
  auto there = TRY(has("screen"));
  if (there) return {};
  return fail(fault::unsupported, "The virtual machine has no screen (boot.profile=micro)");
}

outcome<unique_fd> machine::display(std::string_view protocol) {
  if (protocol != "spice" && protocol != "vnc")
    return fail(fault::invalid, "The screen does not support " + std::string{protocol});
  TRY(has_screen());
  auto has_spice = [&] { return member_of(qmp->call("query-spice").value_or(json{}), "enabled") == true; };
  if (protocol == "spice" && !has_spice())
    return fail(fault::unsupported, "The virtual machine was started without SPICE: install it for QEMU (on Debian 13 "
                                    "the package qemu-system-modules-spice) and restart the VM");
  auto sockets = TRY(make_socket_pair());
  // A viewer opens several at once: QEMU would take one for another under one name.
  static std::atomic<unsigned> viewers{0};
  auto name = "screen" + std::to_string(++viewers);
  auto passed = qmp->call("getfd", {{"fdname", name}}, sockets.theirs.get());
  if (!passed) return tl::unexpected{passed.error()};
  auto added = qmp->call("add_client", {{"protocol", protocol}, {"fdname", name}, {"skipauth", true}});
  if (added) return std::move(sockets.ours);
  qmp->post("closefd", {{"fdname", name}});
  return tl::unexpected{added.error()};
}

outcome<std::string> machine::screenshot() {
  TRY(has_screen());
  unique_fd file{::memfd_create("screenshot", MFD_CLOEXEC)};
  unique_fd to_write{file ? ::open(("/proc/self/fd/" + std::to_string(file.get())).c_str(), O_WRONLY | O_CLOEXEC) : -1};
  if (!to_write) return fail_errno(errno, "Cannot create a buffer for a screenshot");
  auto set = TRY(qmp->call("add-fd", json::object(), to_write.get()));
  auto number = number_of(set, "fdset-id", -1);
  auto done = qmp->call("screendump", {{"filename", "/dev/fdset/" + std::to_string(number)}, {"format", "png"}});
  qmp->post("remove-fd", {{"fdset-id", number}});
  if (!done) return tl::unexpected{done.error()};
  struct stat st {};
  if (::fstat(file.get(), &st) < 0 || st.st_size <= 0 || static_cast<size_t>(st.st_size) > picture_max)
    return fail(fault::backend_failed, "QEMU returned no screenshot");
  std::string picture(static_cast<size_t>(st.st_size), '\0');
  if (::pread(file.get(), picture.data(), picture.size(), 0) != st.st_size)
    return fail_errno(errno, "Cannot read the screenshot");
  return picture;
}

} // namespace troupe::qemu

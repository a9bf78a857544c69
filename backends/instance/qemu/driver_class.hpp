#pragma once

#include "backends/instance/lxc/cgroup_counters.hpp"
#include "backends/instance/qemu/dirty_bitmaps.hpp"
#include "backends/instance/qemu/file_writings.hpp"
#include "backends/instance/qemu/helper/start_order.hpp"
#include "backends/instance/qemu/machine_group.hpp"
#include "backends/instance/qemu/machine_identity.hpp"
#include "backends/instance/qemu/machine_news.hpp"
#include "backends/instance/qemu/machine_state.hpp"
#include "backends/instance/qemu/qemu_host.hpp"
#include "backends/instance/qemu/qemu_parts.hpp"
#include "backends/instance/vm_accelerators.hpp"
#include "messages/api_errors.hpp"

#include <cerrno>
#include <filesystem>
#include <mutex>
#include <sys/stat.h>
#include <unordered_map>

namespace troupe::qemu {

/// The driver. Its longer methods are in qemu_driver.cpp.
class driver final : public instance_driver, public machine_states, public vm_accelerators, public disk_changes {
public:
  driver(qemu_place place, parts with)
      : place_{std::move(place)}, parts_{std::move(with)}, host_{place_.helper, place_.directory}, cgroups_{
                                                                                                       place_.cgroup} {
    std::error_code ignored;
    std::filesystem::create_directories(place_.directory, ignored);
    ::chmod(place_.directory.c_str(), 0700);
  }
  ~driver() override {
    machines_.clear();
    parts_.agents.reset(); // their thread calls us
    cgroups_.remove_all();
  }

  std::string version() const override { return host_.version(); }
  std::string_view host_accelerator() const override { return host_.accelerator(); }
  std::string_view accelerator_of(pid_t qemu) const override { return launched_accelerator(qemu); }
  std::vector<std::string> cpu_features() const override {
    auto all = host_.cpu_features();
    return {all.begin(), all.end()};
  }

  outcome<boot_result> start(const boot_plan& plan) override { return start_with(plan, nullptr); }
  outcome<std::optional<instance_found>> find(const std::string& key) override;
  /// A machine that reboots stays the same process.
  outcome<std::optional<instance_found>> await_reboot(const std::string& key) override { return find(key); }
  outcome<void> request_stop(const std::string& key, pid_t) override;
  outcome<void> kill(const std::string& key, pid_t leader) override;
  outcome<void> end_by_force(const std::string& key, const instance_found& it) override;
  outcome<void> freeze(const std::string& key) override { return simply(key, "stop"); }
  outcome<void> unfreeze(const std::string& key) override;

  outcome<std::unique_ptr<exec_session>> exec(const std::string& key, pid_t, exec_plan plan) override {
    auto agent = agent_of(key);
    if (!agent) return tl::unexpected{agent.error()};
    return (*agent)->exec(std::move(plan));
  }
  outcome<std::unique_ptr<exec_session>> console(const std::string& key, uint16_t, uint16_t) override {
    auto it = running(key);
    if (!it) return tl::unexpected{it.error()};
    return (*it)->console->sit_down();
  }
  outcome<std::string> console_log(const std::string& key, bool clear) override {
    auto it = running(key);
    if (!it) return tl::unexpected{it.error()};
    return (*it)->console->log(clear);
  }

  outcome<void> limit(const std::string& key, const config_map& config, const std::vector<disk_limit>& disks) override;
  outcome<void> plug(const live_instance& to, const mount_plan& what) override {
    return with_machine(to.key, [&](machine& m) -> outcome<void> {
      auto groups = make_groups(place_.cgroup, to.key);
      if (!groups) return tl::unexpected{groups.error()};
      return m.show({place_.helper, *groups, directory_of(to.key)}, what, to.ids);
    });
  }
  outcome<void> unplug(const live_instance& from, const mount_plan& what) override {
    return with_machine(from.key, [&](machine& m) { return m.hide(what); });
  }
  outcome<void> plug(const live_instance& to, const node_plan& what) override {
    return with_machine(to.key, [&](machine& m) { return m.add(what); });
  }
  outcome<void> unplug(const live_instance& from, const node_plan& what) override {
    return with_machine(from.key, [&](machine& m) { return m.remove(what); });
  }
  outcome<void> plug(const live_instance& to, const pci_plan& what) override {
    return with_machine(to.key, [&](machine& m) { return m.add(what); });
  }
  outcome<void> unplug(const live_instance& from, const pci_plan& what) override {
    return with_machine(from.key, [&](machine& m) { return m.remove(what); });
  }
  outcome<void> plug(const live_instance& to, const drive_plan& what) override {
    return with_machine(to.key, [&](machine& m) { return m.add(what); });
  }
  outcome<void> unplug(const live_instance& from, const drive_plan& what) override {
    return with_machine(from.key, [&](machine& m) { return m.remove(what); });
  }
  outcome<void> plug(const live_instance& to, const nic_plan& what) override {
    return with_machine(to.key, [&](machine& m) { return m.add(what); });
  }
  outcome<void> unplug(const live_instance& from, const nic_plan& what) override {
    return with_machine(from.key, [&](machine& m) { return m.remove(what); });
  }

  outcome<unique_fd> display(const std::string& key, std::string_view protocol) override {
    auto it = running(key);
    if (!it) return tl::unexpected{it.error()};
    return (*it)->display(protocol);
  }
  outcome<std::string> screenshot(const std::string& key) override {
    auto it = running(key);
    if (!it) return tl::unexpected{it.error()};
    return (*it)->screenshot();
  }
  std::optional<guest_report> ask_guest(const std::string& key) override {
    auto agent = anybody_in(key);
    return agent ? (*agent)->report() : std::nullopt;
  }
  void await_guest_change(const std::string& key, const std::function<void(outcome<void>)>& then) override {
    auto agent = agent_of(key);
    agent ? (*agent)->await_change(then) : then(tl::unexpected{agent.error()});
  }
  outcome<std::string> probe(const std::string& key, pid_t, const network_probe& what) override {
    return agent_of(key).and_then([&](const auto& agent) { return agent->probe(what); });
  }
  void listen(std::function<void(const machine_news&)> who) override { news_->set(std::move(who)); }

  outcome<void> save(const std::string& key, const unique_fd& to) override {
    return with_machine(key, [&](machine& m) { return save_state(m, to); });
  }
  outcome<boot_result> start_from(const boot_plan& plan, const unique_fd& state) override {
    auto layout = read_header(state);
    if (!layout) return tl::unexpected{layout.error()};
    origin from{*layout, [&](machine& m) { return load_state(m, state); }};
    return start_with(plan, &from);
  }
  outcome<std::string> owner_of(const unique_fd& state) override {
    return read_header(state).map([](const machine_layout& layout) { return layout.uuid; });
  }
  outcome<void> wake_as(const std::string& key, const machine_identity& who) override {
    return with_machine(key, [&](machine& m) { return go_on_as(m, who); });
  }
  outcome<std::string> describe(const std::string& key) override {
    auto it = running(key);
    if (!it) return tl::unexpected{it.error()};
    return read_layout(*(*it)->qmp, (*it)->guest).map(to_text);
  }
  outcome<void> send(const std::string& key, unique_fd disk, unique_fd memory, const moved_bytes& moved,
                     const send_options& more) override;
  void expect(const std::string& key, arrival what) override {
    std::lock_guard hold{lock_};
    arrivals_.erase(key);
    if (what.ready) arrivals_.emplace(key, std::move(what));
  }
  outcome<boot_result> start_arriving(const boot_plan& plan) override;
  outcome<void> mirror_volume(const std::string& key, const volume_change& change, const moved_bytes& moved) override;
  void stop_mirror(const std::string& key, bool clear) override;
  outcome<void> switch_volume(const std::string& key, const volume_change& change) override;
  outcome<void> record_changes(const vm_disk& disk, const std::string& bitmap, uint64_t granularity) override {
    return with_machine(disk.key, [&](machine& m) { return add_bitmap(m, disk.device, bitmap, granularity); });
  }
  outcome<std::vector<disk_range>> recorded_changes(const vm_disk& disk, const std::string& bitmap) override {
    auto it = running(disk.key);
    if (!it) return tl::unexpected{it.error()};
    return read_bitmap(**it, directory_of(disk.key), disk.device, bitmap);
  }
  void forget_changes(const vm_disk& disk, const std::string& prefix, const std::string& kept) override {
    if (auto it = running(disk.key)) remove_bitmaps(**it, disk.device, prefix, kept);
  }

  outcome<void> hold_writes(const std::string& key) override {
    auto agent = anybody_in(key);
    return agent ? (*agent)->hold_writes(hold_max) : tl::unexpected{agent.error()};
  }
  outcome<void> release_writes(const std::string& key) override {
    auto agent = anybody_in(key);
    return agent ? (*agent)->release_writes() : tl::unexpected{agent.error()};
  }
  outcome<void> add_guest_api(const std::string& key, const std::string& directory) override {
    auto it = running(key);
    if (!it) return tl::unexpected{it.error()};
    if (::symlink(directory.c_str(), (directory_of(key) + '/' + guest_api_link).c_str()) != 0 && errno != EEXIST)
      return fail_errno(errno, "Cannot link the guest API");
    (*it)->agent->offer_guest_api();
    return {};
  }

  outcome<file_info> read_file(const file_root& root, const std::string& path) override {
    auto agent = agent_of(root);
    if (!agent) return tl::unexpected{agent.error()};
    return (*agent)->read_file(path);
  }
  outcome<unique_fd> write_file(const file_root& root, const std::string& path, const file_write& how) override;
  outcome<void> finish_write(const unique_fd& file) override;
  outcome<void> remove_file(const file_root& root, const std::string& path) override {
    auto agent = agent_of(root);
    if (!agent) return tl::unexpected{agent.error()};
    return (*agent)->remove_file(path);
  }
  outcome<unique_fd> serve_sftp(const file_root& root) override {
    auto agent = agent_of(root);
    if (!agent) return tl::unexpected{agent.error()};
    return (*agent)->serve_sftp();
  }

  usage measure(const std::string& key, pid_t) override {
    auto used = lxc::measure_cgroups(cgroups_, host_.facts.unified_cgroups, key);
    used.processes = -1; // which only the guest knows
    return used;
  }
  counters count(const std::string& key, pid_t) override {
    return lxc::count_cgroups(cgroups_, host_.facts.unified_cgroups, key);
  }
  std::vector<pid_t> sweep(const std::string& key) override;

private:
  static constexpr std::chrono::seconds hold_max{15}; // that a guest's disks are frozen for a snapshot
  static tl::unexpected<error> no_agent() { return fail(fault::wrong_state, no_agent_error); }

  std::string directory_of(const std::string& key) const;
  outcome<void> place_processors(const std::string& key, const config_map& config, pid_t qemu,
                                 const cpu_placement& placement, bool starts);

  outcome<boot_result> start_with(const boot_plan& plan, const origin* from);
  outcome<std::shared_ptr<machine>> boot(const boot_plan& plan, const std::string& directory, const origin* from);
  outcome<std::shared_ptr<machine>> meet(const std::string& key, const std::string& directory, machine_process process);
  /// The machine as we know it, or get to know it; wrong_state: there is none.
  outcome<std::shared_ptr<machine>> running(const std::string& key);
  std::shared_ptr<machine> known(const std::string& key, machine_process process);
  void forget(const std::string& key) {
    std::lock_guard hold{lock_};
    machines_.erase(key);
  }

  template <class Use>
  outcome<void> with_machine(const std::string& key, Use use) {
    auto it = running(key);
    if (!it) return tl::unexpected{it.error()};
    return use(**it);
  }
  outcome<void> simply(const std::string& key, const char* command) {
    return with_machine(key, [&](machine& m) -> outcome<void> {
      auto done = m.qmp->call(command);
      if (!done) return tl::unexpected{done.error()};
      return {};
    });
  }

  outcome<std::shared_ptr<agent_client>> agent_of(const std::string& key) {
    auto it = running(key);
    if (!it) return tl::unexpected{it.error()};
    if (!(*it)->agent || !(*it)->agent->connected()) return no_agent();
    return (*it)->agent;
  }
  /// For what any agent can do.
  outcome<std::shared_ptr<basic_agent>> anybody_in(const std::string& key) {
    auto it = running(key);
    if (!it) return tl::unexpected{it.error()};
    auto agent = (*it)->anybody_inside();
    return agent ? outcome<std::shared_ptr<basic_agent>>{std::move(agent)} : no_agent();
  }
  outcome<std::shared_ptr<agent_client>> agent_of(const file_root& root) {
    if (root.leader == 0)
      return fail(fault::wrong_state, "The files of a virtual machine are accessible only while it is running");
    return agent_of(root.key);
  }

  const qemu_place place_;
  parts parts_;
  const qemu_host host_;
  const lxc::cgroup_tree cgroups_;
  std::shared_ptr<news_listener> news_ = std::make_shared<news_listener>();
  socket_loop loop_;
  std::mutex meeting_, lock_;
  std::unordered_map<std::string, std::shared_ptr<machine>> machines_;
  std::unordered_map<std::string, arrival> arrivals_;
  file_writings writings_;
};

} // namespace troupe::qemu

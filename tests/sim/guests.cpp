#include "tests/sim/guests.hpp"

#include "actors/records/records.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/child.hpp"
#include "runtime/fiber.hpp"
#include "tests/sim/setup.hpp"
#include "tests/support/no_driver.hpp"

#include <fcntl.h>
#include <set>
#include <sys/stat.h>
#include <utility>

namespace troupe::sim {
namespace {

struct guest_history {
  std::string last_write, runs_on;
};
std::map<std::string, guest_history> guests_by_tag;
std::set<pid_t> frozen_guests;

// A member that was removed by force keeps its local instances, and so may the cluster if one has just moved.
std::string tag_of(const std::string& key) {
  auto records = current_daemon().with->db.read();
  auto gap = key.find('_');
  auto spec = load<schema::InstanceSpec>(
      records, table::instances,
      in_project(gap == std::string::npos ? "default" : key.substr(0, gap), key.substr(gap + 1)));
  require(spec.has_value(), "The guest " + key + " starts without a record");
  return spec->read([&](auto s) {
    return std::to_string(s.getId()) + (is_clustered(records) || view(s.getPool()) == shared_pool ? "" : " outside");
  });
}

void require_write_of(const std::string& tag, const root_mount& volume) {
  auto found = read_whole_file(data_file(volume)).value_or("");
  auto& wanted = guests_by_tag[tag].last_write;
  require(found.ends_with(wanted), "Lost data: " + volume.path + " has \"" + found + "\" without " + wanted);
}

void write_as_guest(const std::string& tag, const unique_fd& file) {
  auto line = tag + '@' + std::to_string(now() / 1ms) + ' ';
  require(write_all(file.get(), line, "the guest's file"));
  guests_by_tag[tag].last_write = line;
}

class guest_driver final : public no_driver {
public:
  explicit guest_driver(host& on) : on_{on} {}

  outcome<boot_result> start(const boot_plan& plan) override {
    auto tag = tag_of(plan.key);
    TRY(driver_call("start " + plan.key));
    if (on_.find_process(plan.key) != 0) return fail(fault::wrong_state, "The instance is already running");
    auto file = std::make_shared<unique_fd>(::open(data_file(plan.root).c_str(), O_WRONLY | O_CREAT | O_APPEND, 0600));
    if (!*file) return fail_errno(errno, "Cannot mount the root volume");
    auto other = std::exchange(guests_by_tag[tag].runs_on, on_.name);
    require(other.empty(), "Two writers: " + plan.key + " starts on " + on_.name + " while it runs on " + other);
    require_write_of(tag, plan.root);
    write_as_guest(tag, *file);
    auto monitor = on_.start_process(plan.key, [&on = on_, tag, file, key = plan.key] {
      on.end_process(init_of(on, key));
      note("the guest " + key + " ends on " + std::exchange(guests_by_tag[tag].runs_on, ""));
      write_as_guest(tag, *file);
    });
    auto init = on_.start_process(init_prefix + plan.key, [] {});
    boot_result alive{init, monitor, process_start_time(monitor), open_pidfd(init), open_pidfd(monitor)};
    wait_for(latency(50ms, 1s));
    return alive;
  }

  outcome<std::optional<instance_found>> find(const std::string& key) override {
    auto monitor = on_.find_process(key);
    if (monitor == 0) return std::nullopt;
    return instance_found{init_of(on_, key), monitor, process_start_time(monitor)};
  }

  outcome<std::optional<instance_found>> await_reboot(const std::string& key) override {
    wait_for(latency(5ms, 300ms));
    return find(key);
  }

  // Only the init process that has got the signal shuts the guest down.
  outcome<void> request_stop(const std::string& key, pid_t init) override {
    TRY(driver_call("stop " + key));
    schedule(nullptr, latency(200ms, 3s), [&on = on_, key, init] {
      if (init_of(on, key) == init) on.end_process(on.find_process(key));
    });
    return {};
  }

  outcome<void> kill(const std::string& key, pid_t) override {
    wait_for(latency(5ms, 200ms));
    sweep(key);
    return {};
  }

  std::vector<pid_t> sweep(const std::string& key) override {
    on_.end_process(on_.find_process(key));
    return {};
  }

  outcome<void> freeze(const std::string& key) override {
    TRY(driver_call("freeze " + key));
    frozen_guests.insert(on_.find_process(key));
    return {};
  }

  outcome<void> unfreeze(const std::string& key) override {
    frozen_guests.erase(on_.find_process(key));
    return {};
  }

private:
  host& on_;
};

} // namespace

std::string data_file(const root_mount& volume) {
  mkdir((volume.path + "/rootfs").c_str(), 0755);
  return volume.path + "/rootfs/data";
}

std::unique_ptr<instance_driver> make_guest_driver(host& on) { return std::make_unique<guest_driver>(on); }

pid_t init_of(const host& on, const std::string& key) { return on.find_process(init_prefix + key); }

void reboot_guest(host& on, const std::string& key) {
  note("the guest " + key + " reboots on " + on.name);
  on.end_process(init_of(on, key));
  on.start_process(init_prefix + key, [] {});
}

bool is_frozen(pid_t guest) { return frozen_guests.contains(guest); }

void require_last_write(uint64_t instance_id, const root_mount& volume) {
  require_write_of(std::to_string(instance_id), volume);
}

outcome<void> driver_call(std::string_view what) {
  if (fiber::current()) wait_for(latency(10ms, 500ms));
  bool fails = current_host().drivers_fail && one_in(3);
  note("driver: " + std::string{what} + (fails ? " fails" : ""));
  return fails ? fail(fault::backend_failed, "Simulated failure of: " + std::string{what}) : outcome<void>{};
}

} // namespace troupe::sim

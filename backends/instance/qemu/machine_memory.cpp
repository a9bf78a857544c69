#include "backends/instance/qemu/machine_memory.hpp"

#include "backends/instance/lxc/lxc_config.hpp"
#include "backends/instance/qemu/direct_boot.hpp"
#include "backends/instance/qemu/helper/start_order.hpp"
#include "backends/instance/qemu/machine_state.hpp"
#include "backends/instance/qemu/qmp_values.hpp"
#include "messages/try.hpp"
#include "runtime/base/size.hpp"
#include "runtime/base/text.hpp"

namespace troupe::qemu {
namespace {

constexpr uint64_t small_unit = 2 << 20;
constexpr uint64_t memory_block = 128 << 20; // Linux uses only whole blocks of a module
// Linux sets 64 MiB aside for bounce buffers when memory can be added, which a smaller VM would miss.
constexpr uint64_t hotplug_by_default_from = 1 << 30;
constexpr unsigned emulated_address_bits = 40, hotplug_address_bits_min = 39;

bool has_huge_pages(const config_map& config) { return is_true(get(config, "limits.memory.hugepages")); }
uint64_t rounded_up(uint64_t bytes, uint64_t unit) { return (bytes + unit - 1) / unit * unit; }

outcome<void> add_dimm(machine& it, const config_map& config, uint64_t bytes) {
  auto slot = TRY(it.qmp->call("query-memory-devices")).size();
  if (slot >= dimm_slots)
    return fail(fault::unsupported, "limits.memory: all memory slots of the running VM are in use; restart it");
  auto device = dimm_device(it.guest, slot);
  json backend{{"id", device["memdev"]}};
  it.qmp->post("object-del", backend); // left by an interrupted hot-plug
  constexpr std::chrono::minutes allocation_patience{2};
  auto added =
      only_success(it.qmp->call("object-add", memory_backend(config, backend["id"], bytes), -1, allocation_patience))
          .and_then([&] { return only_success(it.qmp->call("device_add", device)); });
  if (!added) it.qmp->post("object-del", backend);
  return added;
}

} // namespace

uint64_t memory_unit(const config_map& config, const machine_host& host) {
  return has_huge_pages(config) ? std::max(host.huge_page, small_unit) : small_unit;
}

// It is a file, because virtiofsd maps the memory too, and may be started at any time.
json memory_backend(const config_map& config, const std::string& id, uint64_t bytes) {
  json backend{{"qom-type", "memory-backend-file"}, {"id", id}, {"size", bytes}, {"share", true}};
  if (!has_huge_pages(config)) {
    backend["mem-path"] = memory_folder;
    backend["align"] = small_unit; // else the kernel maps it in small pages
    return backend;
  }
  backend["qom-type"] = "memory-backend-memfd";
  backend["hugetlb"] = backend["prealloc"] = true; // else the VM would die when the host has no more of them
  return backend;
}

bool must_pause_for_memory(bool kvm, int64_t qemu_major) {
  constexpr int64_t first_correct_version = 9;
  return !kvm && qemu_major < first_correct_version;
}

bool downtime_limit::follow(uint64_t passes) {
  constexpr int factor = 3, highest = 200;
  if (passes <= passes_ || milliseconds_ == highest) return false;
  passes_ = passes;
  milliseconds_ = std::min(milliseconds_ * factor, highest);
  return true;
}

json dimm_device(const guest_hardware& guest, size_t slot) {
  auto id = "dimm" + std::to_string(slot);
  return {{"driver", "pc-dimm"},
          {"id", id},
          {"memdev", id + "-memory"},
          {"slot", slot},
          {"node", slot % std::max<size_t>(guest.nodes.size(), 1)}};
}

outcome<uint64_t> hotplug_limit(const config_map& config, const machine_host& host, const architecture& arch,
                                uint64_t memory) {
  auto value = get(config, "limits.memory.hotplug");
  bool is_size = parse_size(value).value_or(0) > 1, is_possible = arch.ports && !is_micro(config);
  auto bits = host.kvm && arch.is_x86() ? host.address_bits : emulated_address_bits;
  bool by_default = is_possible && memory >= hotplug_by_default_from && bits >= hotplug_address_bits_min;
  if (!(value.empty() ? by_default : is_size || is_true(value))) return 0;
  if (!is_possible)
    return fail(fault::unsupported,
                "limits.memory.hotplug needs an x86_64 or aarch64 VM with the standard boot.profile");
  // The rest of the guest's address space is for the alignment of the modules and for PCI devices.
  auto most = rounded_up(is_size ? *parse_size(value) : std::min(host.memory, uint64_t{1} << (bits - 2)), memory_block);
  return most > memory ? most : 0;
}

outcome<void> resize_memory(machine& it, const config_map& config, const machine_host& host) {
  auto wanted = TRY(machine_memory(config, host));
  auto summary = TRY(it.qmp->call("query-memory-size-summary"));
  auto has = static_cast<uint64_t>(number_of(summary, "base-memory") + number_of(summary, "plugged-memory"));
  if (wanted > has) {
    auto more = rounded_up(wanted - has, std::max(memory_block, memory_unit(config, host)));
    if (it.guest.memory_max == 0)
      return fail(fault::unsupported, "limits.memory cannot grow beyond what the virtual machine was started with; "
                                      "set limits.memory.hotplug=true and restart it");
    if (has + more > it.guest.memory_max)
      return fail(fault::unsupported, "limits.memory of the running VM can grow to " + size_text(it.guest.memory_max) +
                                          " at most, in steps of 128MiB (limits.memory.hotplug)");
    TRY(add_dimm(it, config, more));
    has += more;
  }
  auto ballooned = only_success(it.qmp->call("balloon", {{"value", wanted}}));
  bool needs_none = !ballooned && wanted == has && !it.qmp->call("query-balloon"); // raw.qemu.conf can remove it
  return needs_none ? outcome<void>{} : ballooned;
}

} // namespace troupe::qemu

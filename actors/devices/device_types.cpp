#include "actors/devices/host_device.hpp"
#include "runtime/child.hpp"

#include <csignal>
#include <poll.h>
#include <unistd.h>

namespace troupe {
namespace {

constexpr device_kind_spec inert_kinds[] = {
    {"none", "", "Masks a device of a profile"},
    {"infiniband", "restricted.devices.infiniband", "An InfiniBand adapter", "InfiniBand is not supported"},
};

// The kinds that do nothing, or are refused.
class inert_device final : public device_type {
public:
  using device_type::device_type;
  bool can_migrate(const config_map&) const override { return true; }
};
constexpr inert_device the_inert_device{inert_kinds, {}};

void add_kinds(std::vector<device_kind>& into, const device_type& type) {
  for (auto& spec : type.kinds) {
    auto& kind = into.emplace_back(device_kind{spec, &type});
    for (auto& row : type.options)
      if (spec.refused.empty() && (row.kinds.empty() || has_word(row.kinds, spec.kind))) kind.options.push_back(row);
  }
}

} // namespace

#define ADD_DEVICE_TYPE(name)                                                                                          \
  extern const device_type& name; /* NOLINT(bugprone-macro-parentheses): a declarator */                               \
  add_kinds(out, name)

// The registry: one line for each file that defines a type.
std::span<const device_kind> device_kinds() {
  static const auto all = [] {
    std::vector<device_kind> out;
    ADD_DEVICE_TYPE(disk_type);
    ADD_DEVICE_TYPE(nic_type);
    ADD_DEVICE_TYPE(proxy_type);
    ADD_DEVICE_TYPE(unix_type);
    ADD_DEVICE_TYPE(hotplug_type);
    ADD_DEVICE_TYPE(gpu_type);
    ADD_DEVICE_TYPE(tpm_type);
    ADD_DEVICE_TYPE(pci_type);
    add_kinds(out, the_inert_device);
    return out;
  }();
  return all;
}

const device_type& device_type_of(const config_map& device) {
  auto kind = kind_of(device);
  return kind ? *kind->type : the_inert_device;
}

const config_map& device_in(const expansion& in, const std::string& name) {
  static const config_map absent;
  auto at = in.devices.find(name);
  return at == in.devices.end() ? absent : at->second;
}

host_device::host_device(services& its_services, host_change& its_change, const expansion& of,
                         const std::string& device)
    : placed_device{{device, device_in(of, device)}, of, its_change.table}, with{its_services}, change{its_change} {}

outcome<void> device_type::plug(const host_device& it) const {
  if (!has_helper(it.config)) return {};
  auto helper = TRY(start_helper(it, [ended = it.change.forwarder_ended, name = it.name] { ended(name); }));
  it.change.running[it.name] = std::move(helper);
  return {};
}

outcome<void> device_type::unplug(const host_device& it) const {
  auto helper = it.change.running.extract(it.name); // so that it is not restarted
  if (helper && helper.mapped()) end_forwarder(helper.mapped());
  return {};
}

std::optional<disk_limit> device_type::io_limit(const host_device&) const { return std::nullopt; }

void end_forwarder(const forwarder_ptr& process) {
  constexpr int wait_ms = 5000;
  auto pidfd = open_pidfd(process->pid());
  process->signal(SIGTERM);
  pollfd end{pidfd.get(), POLLIN, 0};
  if (pidfd) poll(&end, 1, wait_ms);
}

} // namespace troupe

#pragma once

#include "actors/config/value_forms.hpp"
#include "messages/instance.capnp.h"

#include <functional>
#include <memory>
#include <optional>

namespace troupe {

struct expansion;
struct boot_plan;
struct disk_limit;
struct placed_device; // these two are in actors/devices/host_device.hpp
struct host_device;
class child;

/// One named device, with shorthands for its options and errors.
struct device_ref {
  const std::string& name;
  const config_map& config;

  std::string_view get(std::string_view option) const { return troupe::get(config, option); }
  bool has(std::string_view option) const { return !get(option).empty(); }
  // These two apply the option's default.
  bool is(std::string_view option) const;
  uint32_t number(std::string_view option, int base = 10) const;

  /// The error, with the device's name in front.
  tl::unexpected<error> failed(const error& why) const {
    return fail(why.code, "Device \"" + name + "\": " + why.message);
  }
  tl::unexpected<error> bad(std::string why) const { return failed({fault::invalid, std::move(why)}); }
  tl::unexpected<error> unsupported(std::string why) const { return failed({fault::unsupported, std::move(why)}); }
  template <class T>
  outcome<T> named(outcome<T> result) const {
    return result ? std::move(result) : outcome<T>{failed(result.error())};
  }
  /// Fails if one of the options is set; `why` completes `option "NAME" `.
  outcome<void> forbid(std::initializer_list<std::string_view> options, std::string_view why) const;
};

/// A kind of device: its "type", and for a NIC also its "nictype" ("nic-bridged").
struct device_kind_spec {
  std::string_view kind;
  std::string_view rule; // project key that a restricted project must set to "allow"; empty: always allowed
  std::string_view meaning;
  std::string_view refused = {};         // why it is not supported; empty: it works
  std::string_view refused_for_vms = {}; // the same, for VMs only
};

/// The behaviour of related kinds of device. The subclasses are in actors/devices/, and have no state. Each overrides
/// only the steps in which it has something to do. Steps that take a `placed_device` or a `host_device` may block.
class device_type {
public:
  constexpr device_type(std::span<const device_kind_spec> its_kinds, std::span<const config_key> its_options)
      : kinds{its_kinds}, options{its_options} {}

  const std::span<const device_kind_spec> kinds;
  const std::span<const config_key> options;

  /// Whether the value is allowed although the option's form refuses it.
  virtual bool is_special_value(std::string_view /*kind*/, std::string_view /*option*/, std::string_view) const {
    return false;
  }
  /// Checks the combination of options, after each was validated alone.
  virtual outcome<void> validate(const device_ref&) const { return {}; }
  /// Checks the device as part of an instance.
  virtual outcome<void> validate_for(const device_ref&, schema::InstanceType, const expansion&) const { return {}; }
  /// Checks a change from or to `other` (empty: no device) while the instance runs.
  virtual outcome<void> validate_live(const device_ref&, const config_map& /*other*/) const { return {}; }
  /// False if the device needs something that only this host has.
  virtual bool can_migrate(const config_map&) const { return false; }
  /// False if a VM with the device cannot migrate while it runs.
  virtual bool can_migrate_live(const config_map&) const { return true; }
  /// True if a VM gets hardware of the host, whose state QEMU cannot save.
  virtual bool is_passthrough(const config_map&) const { return false; }

  // The steps of a start, in order. Each is run for all devices before the next.
  /// Looks up the host's hardware, before volumes are mounted.
  virtual outcome<void> probe(const host_device&, boot_plan&) const { return {}; }
  virtual outcome<void> add_to(const host_device&, boot_plan&) const { return {}; }
  /// Sets up the host, before the driver starts the instance.
  virtual outcome<void> prepare(const placed_device&) const { return {}; }
  /// Takes hardware away from the host, and adds it to the plan. `release_hardware` gives it back.
  virtual outcome<void> take_hardware(const host_device&, boot_plan&) const { return {}; }
  /// Takes over what the driver created. Also runs for an instance that a restarted daemon adopts.
  virtual outcome<void> claim(const placed_device&) const { return {}; }
  /// Sets up the inside of the instance, which runs.
  virtual outcome<void> set_up_inside(const host_device&) const { return {}; }
  /// Whether a process on the host serves the device. `start_helper` starts or adopts it, and returns when it is ready.
  virtual bool has_helper(const config_map&) const { return false; }
  virtual outcome<std::shared_ptr<child>> start_helper(const host_device&, std::function<void()> /*ended*/) const {
    return nullptr;
  }
  /// Cleans up the host after the instance has stopped, or failed to start.
  virtual void release(const placed_device&) const {}

  // Changes of a running instance. By default, `plug` starts the helper and `unplug` stops it.
  virtual outcome<void> plug(const host_device&) const;
  /// Must succeed for a device that is absent, or only partly plugged.
  virtual outcome<void> unplug(const host_device&) const;
  /// Remove and apply the options that change `in_place`.
  virtual void unsettle(const placed_device&) const {}
  virtual outcome<void> settle(const placed_device&) const { return {}; }
  virtual std::optional<disk_limit> io_limit(const host_device&) const;
  /// Whether the device follows the hardware that is plugged into the host.
  virtual bool follows_host(const config_map&) const { return false; }
  /// Runs at the end of each change, for the devices that were not replugged.
  virtual outcome<void> refresh(const host_device&) const { return {}; }
};

struct device_kind : device_kind_spec {
  const device_type* type;
  std::vector<config_key> options;
};
/// All kinds, from the registry in actors/devices/device_types.cpp.
std::span<const device_kind> device_kinds();
/// By the device's "type", "nictype" and "network"; null if it is unknown.
const device_kind* kind_of(const config_map& device);
/// An unknown or absent device has the type of "none".
const device_type& device_type_of(const config_map& device);

/// What is set, else the option's default.
std::string_view option_of(const config_map& device, std::string_view option);
/// Where a disk is inside, in one spelling ("data/" is /data); empty: nowhere, or it is no disk.
std::string path_inside(const config_map& device);
/// A folder of the host or a file system of a pool, which is mounted somewhere inside; else it is a disk as such.
bool is_folder(const config_map& disk);
/// Whether its instance starts without what is behind it.
bool is_required(const config_map& device);

/// May the devices of a running instance change like this? Its root disk cannot go.
outcome<void> check_live_devices(const device_map& before, const device_map& after);

/// Whether a card can say this on a managed network that decides the rest of it, its port.
outcome<void> check_on_port(const std::string& name, const config_map& device, const config_map& port);

/// How one device gets from one config to another while the instance runs.
enum class device_change : uint8_t { none, in_place, replug };
device_change compare_device(const config_map& before, const config_map& after);

} // namespace troupe

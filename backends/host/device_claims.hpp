#pragma once

#include "messages/config_map.hpp"
#include "messages/error.hpp"
#include "messages/unique_fd.hpp"

#include <string>
#include <vector>

namespace troupe {

/// A device of the host that an instance has. It is recorded before anything about the device is changed.
struct device_claim {
  std::string kind, name;    // "pci" and its address, "mdev" and its UUID, or "usb" and its minor number
  config_map before = {};    // what is restored when it is given back
  std::string instance = {}; // unique on the host, among the instances of all daemons
  std::string device = {};   // its name in that instance's configuration
  std::string request = {};  // the options that it was chosen by
};

/// The claims of all daemons of this host. They are kept in /run, because a reboot gives all devices back by itself.
/// An object holds the lock of the whole host.
class device_claims {
public:
  static constexpr const char* usual_directory = "/run/troupe-devices";

  /// Waits for the lock.
  static outcome<device_claims> open(const std::string& directory = usual_directory);
  // These two need no lock.
  static bool has_any(const std::string& instance, const std::string& directory = usual_directory);
  static std::vector<std::string> instances(const std::string& directory = usual_directory);

  const std::vector<device_claim>& all() const { return all_; }
  /// Null if the device is free.
  const device_claim* find(std::string_view kind, std::string_view name) const;
  /// Records claims of one instance, all or none.
  outcome<void> add(const std::vector<device_claim>& claims);
  outcome<void> remove(const device_claim& claim);

private:
  outcome<void> store(const std::string& instance) const;

  std::string directory_;
  unique_fd lock_;
  std::vector<device_claim> all_;
};

} // namespace troupe

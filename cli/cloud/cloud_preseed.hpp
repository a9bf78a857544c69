#pragma once

#include "messages/error.hpp"

#include <chrono>
#include <nlohmann/json.hpp>

namespace troupe {

/// MicroCloud's preseed.
struct cloud_preseed {
  std::string initiator, initiator_address; // one of them
  std::string lookup_subnet, passphrase;
  std::chrono::seconds timeout{600};
  nlohmann::json setup = {}; // a CloudSetup
};

outcome<cloud_preseed> parse_cloud_preseed(const std::string& yaml, const std::string& default_passphrase = {});

} // namespace troupe

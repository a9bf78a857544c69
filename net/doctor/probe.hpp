#pragma once

#include "messages/error.hpp"
#include "net/packet.hpp"

#include <vector>

namespace troupe {

enum class probe_fate : uint8_t {
  passed,  // all chains of its hook
  blocked, // by one of them
  lost,    // before the hook: by routing, or in the bridge or prerouting
};

struct probe {
  packet sent;    // TCP or UDP, each with its own family and destination port
  bool forwarded; // else it is for the host
};

/// Sends the packets into the bridge through a temporary port, as an instance would, and counts them before and after
/// all other chains. So any firewall is tested, whatever its rules. No packet leaves the host or reaches a program.
outcome<std::vector<probe_fate>> send_probes(const std::string& bridge, const std::vector<probe>& probes);

/// Asks each address for the name, and waits up to half a second. Returns those that have not answered.
std::vector<cidr> silent_dns_servers(std::vector<cidr> servers, const std::string& name);

} // namespace troupe

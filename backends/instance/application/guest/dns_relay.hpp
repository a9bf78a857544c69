#pragma once

#include "messages/error.hpp"

#include <vector>

namespace troupe::launch {

inline constexpr uint32_t dns_relay_address = 0x7f00000b; // 127.0.0.11

/// Each network's DNS server knows only its own instances, and a resolver accepts the first "no such name". The relay
/// asks the next server then. It runs on a thread of its own, and serves only UDP.
outcome<void> start_dns_relay(std::vector<uint32_t> servers);

} // namespace troupe::launch

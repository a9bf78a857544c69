#pragma once

#include "backends/instance/instance_driver.hpp"
#include "messages/config_map.hpp"

namespace troupe {

/// The value of health.tcp: PORT or IP:PORT.
outcome<network_probe> parse_tcp_probe(std::string_view value);
/// The value of health.http: http://HOST[:PORT][/PATH], whose host is localhost or an IP address.
outcome<network_probe> parse_http_probe(std::string_view value);
/// `reply`: the start of a guest's answer to that. Statuses 200 to 399 pass.
outcome<void> check_http_reply(std::string_view reply);

} // namespace troupe

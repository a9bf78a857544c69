#pragma once

#include "net/cidr.hpp"
#include "net/network_keys.hpp"

namespace troupe {

// BGP announcements through BIRD 2. Nothing is learned from the peers.

namespace forms {
inline constexpr value_form asn = range<1, 4'294'967'294>;
inline constexpr value_form bgp_password{
    "string", "at most 80 printable ASCII characters without quotes and backslashes", [](std::string_view v) {
      for (char c : v)
        if (c < ' ' || c > '~' || c == '"' || c == '\\') return false;
      return v.size() <= 80;
    }};
} // namespace forms

inline constexpr config_key bgp_peer_keys[] = {
    {"bgp.peers.NAME.address", forms::ip, "", "Address of a BGP peer"},
    {"bgp.peers.NAME.asn", forms::asn, "", "AS number of the peer"},
    {"bgp.peers.NAME.holdtime", forms::range<3, 65535>, "180", "Seconds without a message until the session ends"},
    {"bgp.peers.NAME.password", forms::bgp_password, "", "TCP MD5 password of the session", {.secret = true}},
};

struct bgp_peer {
  cidr address;
  uint32_t asn = 0, hold_time = 180;
  std::string password = {};
  std::string interface = {}; // on which a link-local address is
  bool operator==(const bgp_peer&) const = default;
};
/// Of a network's config. An incomplete peer is left out, so that its keys can be set one by one.
outcome<std::vector<bgp_peer>> bgp_peers_of(const config_map& config, const std::string& interface = {});

struct bgp_prefix {
  cidr prefix;
  std::optional<cidr> next_hop; // none: the local address of each session
};

struct bgp_server {
  cidr address; // to listen on; may be the wildcard
  uint16_t port = 179;
  uint32_t asn = 0;
  std::string router_id;
  std::vector<bgp_peer> peers = {};      // of two with one address, the first counts
  std::vector<bgp_prefix> prefixes = {}; // the same
};

/// BIRD's configuration file.
std::string bird_config(const bgp_server& server);
/// unsupported: BIRD is not installed.
outcome<std::string> find_bird();

struct bird_files {
  std::vector<std::string> command;
  bool changed = false; // a running BIRD has to read it again
};
/// Writes the configuration into `dir`. Blocks.
outcome<bird_files> prepare_bird(const std::string& dir, const bgp_server& server);
/// Has the running BIRD read its file again. `invalid`: it has refused the file. Any other error: it does not answer.
outcome<void> reconfigure_bird(const std::string& dir);
/// The state of each session by the peer's address, such as "Established". Blocks for up to a second.
outcome<config_map> bgp_session_states(const std::string& dir);

} // namespace troupe

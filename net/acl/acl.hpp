#pragma once

#include "messages/config_map.hpp"
#include "messages/error.hpp"
#include "messages/network_acl.capnp.h"
#include "net/packet.hpp"
#include "net/ranges.hpp"

#include <functional>
#include <memory>

namespace troupe {

/// In the order of evaluation: the position of a rule in its list does not matter.
enum class acl_action : uint8_t { drop, reject, allow };
inline constexpr std::string_view acl_action_words[] = {"drop", "reject", "allow"};
inline std::string word_of(acl_action action) { return std::string{acl_action_words[static_cast<size_t>(action)]}; }

/// As a NIC sees it. An index of the arrays below.
enum acl_direction : uint8_t { egress, ingress };
inline std::string word_of(acl_direction direction) { return direction == egress ? "egress" : "ingress"; }

/// The addresses of one name in a source or destination, or its literal ones. All rules share the part of a name.
struct address_group {
  std::string name; // empty: literal addresses
  address_list addresses;
  std::string project = {}; // of the name

  bool is_address_set() const { return name.starts_with('$'); }
};
/// Empty: any address.
using acl_subject = std::vector<std::shared_ptr<const address_group>>;

struct acl_rule {
  acl_action action = acl_action::drop;
  bool enabled = true, logged = false;
  acl_subject source = {}, destination = {};
  uint8_t protocol = 0;                                // 0: any
  port_list source_ports = {}, destination_ports = {}; // empty: any
  std::optional<uint8_t> icmp_type = {}, icmp_code = {};
};
using acl_rule_lists = std::array<std::vector<acl_rule>, 2>;

/// The rules of one NIC, or of all NICs of a network that have none of their own.
struct acl_policy {
  struct fallback {
    acl_action action = acl_action::allow;
    bool logged = false;
    bool operator==(const fallback&) const = default;
  };
  std::vector<std::string> acls; // sorted. One of another project than the network's is PROJECT/NAME
  std::array<fallback, 2> defaults = {};

  bool operator==(const acl_policy&) const = default;
};

/// A NIC with a policy of its own. It is restricted to `addresses`, so these identify its packets.
struct acl_port {
  std::string key;
  std::string host_name; // empty: the NIC is on another cluster member
  address_list addresses;
  acl_policy policy;
};

/// All that decides about the packets of one network.
struct acl_setup {
  std::map<std::string, acl_rule_lists> acls; // all that the policies name
  acl_policy policy;
  std::vector<acl_port> ports;
  address_list inside;         // the addresses of the network
  address_list host;           // those of the host, or of OVN's router, on it
  address_list resolvers = {}; // the DNS servers of an OVN network
  address_list relays = {};    // the sources of packets that another member of a fan has checked already

  bool filters() const { return policy != acl_policy{} || !ports.empty(); }
  bool logs() const;
  /// Whether the packet is routed to an instance from another network.
  bool enters(const packet& it) const {
    return !contains(inside, it.source) && contains(inside, it.destination) && !contains(host, it.destination);
  }
};

/// The items of a source or a destination.
class subject_reader {
public:
  /// `resolve` gives the addresses of "$SET", "@internal", "@external", "@NETWORK/PEER" or the name of an ACL.
  using resolver = std::function<outcome<address_list>(const std::string& name)>;
  explicit subject_reader(resolver resolve, std::string project = {})
      : resolve_{std::move(resolve)}, project_{std::move(project)} {}

  outcome<acl_subject> read(std::string_view text);

private:
  resolver resolve_;
  std::string project_;
  std::map<std::string, acl_subject::value_type> known_; // by name, or by the text of the literals
};

/// Validates and parses all rules. An error names the rule and its field.
outcome<acl_rule_lists> parse_acl(schema::NetworkAcl::Reader acl, subject_reader& subjects);
/// Of an ACL or an address set: a DNS label that starts with a letter.
bool is_acl_name(std::string_view name);
/// NETWORK/PEER of the subject "@NETWORK/PEER"; empty for any other.
std::string peer_in_subject(std::string_view item);

/// Whether the options of a NIC or the config of a network set a key security.acls*.
bool has_acl_keys(const config_map& config);
std::vector<std::string> acl_names(const config_map& config);
/// The ACLs of both, and the NIC's defaults over the network's. With an ACL, the default is to reject.
acl_policy policy_of(const config_map& network, const config_map& nic = {});

/// An option that only the daemon gives to a NIC: the ACLs that its project imposes. They change no default action.
inline constexpr const char* provider_acls_option = "security.acls.provider";

} // namespace troupe

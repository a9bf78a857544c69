#pragma once

#include "net/network_keys.hpp"

namespace troupe {

inline constexpr key_traits acl_actions{.choices = "allow reject drop"};

// clang-format off
inline constexpr config_key network_acl_keys[] = {
    {"security.acls", forms::acl_list, "", "ACLs of all NICs on the network"},
    {"security.acls.default.egress.action", forms::text, "",
     "Action for outgoing packets that no rule matches. If unset, reject with an ACL and else allow", acl_actions},
    {"security.acls.default.egress.logged", forms::boolean, "false", "Whether these packets are logged"},
    {"security.acls.default.ingress.action", forms::text, "",
     "Action for incoming packets that no rule matches. If unset, reject with an ACL and else allow", acl_actions},
    {"security.acls.default.ingress.logged", forms::boolean, "false", "Whether these packets are logged"},
};
// clang-format on

} // namespace troupe

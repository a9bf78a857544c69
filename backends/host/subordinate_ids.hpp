#pragma once

#include "backends/instance/id_range.hpp"

#include <string>

namespace troupe {

/// What the host says of ids, as text: what root may map, and what this process sees itself.
struct id_facts {
  std::string subuid, subgid;   // /etc/subuid, /etc/subgid; empty: there is none
  std::string uid_map, gid_map; // /proc/self/uid_map and gid_map
};
id_facts read_id_facts();

/// What unprivileged instances may use: the first line of root's in /etc/subuid, else LXD's default, as far as root may
/// have the same groups and this process has them itself (it may run in a container). Its first 65,536 ids are taken to
/// be there in any case.
id_range subordinate_ids(const id_facts& host);

} // namespace troupe

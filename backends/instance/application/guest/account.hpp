#pragma once

#include "messages/error.hpp"

#include <string>
#include <sys/types.h>
#include <vector>

namespace troupe::launch {

struct account {
  uid_t uid = 0;
  gid_t gid = 0;
  std::vector<gid_t> groups;
  std::string home = "/";
};

/// Looks up USER[:GROUP] and a comma-separated list of further groups in the container's files. Numbers need no entry.
outcome<account> find_account(std::string_view user_and_group, std::string_view more_groups);
outcome<void> become(const account& who);

} // namespace troupe::launch

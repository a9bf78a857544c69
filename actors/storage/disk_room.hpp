#pragma once

#include "actors/records/records.hpp"
#include "messages/error.hpp"

#include <string_view>

namespace troupe {

// What limits.disk and limits.disk.pool.POOL mean beside the sums of project_use.hpp. The files of images lie in no
// pool (and what pools keep of them unpacked is shared by all projects): they count for limits.disk only. As with LXD
// they get what disks and volumes leave of it, and never keep these from growing; so a project takes at most twice its
// limit.

/// How large an image may be that the project gets now.
uint64_t room_for_image(const snapshot& from, std::string_view project);

/// How large a custom volume may be that the project gets now on that pool.
uint64_t room_for_volume(const snapshot& from, std::string_view project, const std::string& pool);

/// For a commit that adds an image of that size, judged on this snapshot. fault::forbidden: there is no room for it.
outcome<batch> admit_image(const snapshot& judged_on, std::string_view project, uint64_t bytes);

/// A project whose limit on a pool is 0 does not see that pool.
bool sees_pool(const config_map& project_config, std::string_view pool);

} // namespace troupe

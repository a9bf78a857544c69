#pragma once

#include "actors/records/visibility.hpp"

#include <string>
#include <string_view>
#include <vector>

namespace troupe {

/// URLs of things, without those that the caller may not see.
inline std::vector<std::string> visible_urls(const principal& who, std::vector<std::string> urls) {
  if (who.level != trust::full) std::erase_if(urls, [&](const std::string& url) { return !may_see_url(who, url); });
  return urls;
}

} // namespace troupe

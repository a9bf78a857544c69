#pragma once

#include "messages/config_map.hpp"

namespace troupe {

/// No limit or restriction applies to `user.*`, so such a change needs no check of the instances that it reaches.
inline bool differ_in_user_keys_only(config_map one, config_map other) {
  for (auto* config : {&one, &other}) std::erase_if(*config, [](auto& it) { return it.first.starts_with("user."); });
  return one == other;
}

} // namespace troupe

#include "actors/resources/hooks.hpp"

namespace troupe {

#define TROUPE_HOOKS(type) resource_hooks type##_hooks();
#include "actors/resource_hooks.inc"
#undef TROUPE_HOOKS

const resource_hooks& hooks_of(const resource_kind& kind) {
  static const std::map<std::string_view, resource_hooks> by_type{
#define TROUPE_HOOKS(type) {#type, type##_hooks()},
#include "actors/resource_hooks.inc"
#undef TROUPE_HOOKS
  };
  return by_type.at(kind.type);
}

} // namespace troupe

#pragma once

#include "messages/config_key.hpp"
#include "runtime/base/uuid.hpp"

#include <algorithm>

namespace troupe {

// cloud-init takes another instance ID for a first boot. The ID is derived from what cloud-init is told, unless the
// instance has brought one along. That stays until the derived one changes.

inline constexpr const char* cloud_init_id_key = "volatile.cloud-init.instance-id";
/// The derived ID, while another is kept. LXD accepts any volatile key that ends in ".id".
inline constexpr const char* derived_id_key = "volatile.cloud-init.derived.id";

/// For an instance that continues the one with the config `former`. Call `settle_volatile` afterwards.
inline void keep_cloud_init_id(config_map& config, const config_map& former) {
  std::string id{get(former, cloud_init_id_key)};
  auto is_plain = [](unsigned char c) { return std::isalnum(c) != 0 || c == '-'; }; // a UUID, or an instance's name
  if (id.empty() || id.size() > 63 || !std::ranges::all_of(id, is_plain)) return;
  config[cloud_init_id_key] = id;
  config[derived_id_key] = "";
}

inline void update_cloud_init_id(config_map& config, const std::string& derived) {
  auto known = config.extract(derived_id_key);
  bool keeps = known && (known.mapped().empty() || known.mapped() == derived) && config[cloud_init_id_key] != derived;
  config[keeps ? derived_id_key : cloud_init_id_key] = derived;
}

} // namespace troupe

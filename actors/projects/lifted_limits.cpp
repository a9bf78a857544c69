#include "actors/projects/lifted_limits.hpp"

#include "runtime/base/size.hpp"

namespace troupe {

outcome<void> check_size_is_bounded(const project_facts& in, std::string_view pool, std::string_view size) {
  if (auto bytes = parse_size(size); !bytes || *bytes > 0) return {};
  for (const auto& key : {std::string{"limits.disk"}, "limits.disk.pool." + std::string{pool}})
    if (!get(in.config, key).empty())
      return fail(fault::invalid,
                  "Project \"" + in.name + "\" has \"" + key + "\": \"size\" must be above 0, because 0 is unlimited");
  return {};
}

outcome<void> check_root_is_bounded(const project_facts& in, const expansion& effective) {
  const auto* root = root_disk(effective.devices);
  return root == nullptr ? outcome<void>{} : check_size_is_bounded(in, get(*root, "pool"), get(*root, "size"));
}

outcome<void> check_memory_is_bounded(const project_facts& in, schema::InstanceType type, const expansion& effective) {
  if (type != schema::InstanceType::CONTAINER || get(in.config, "limits.memory").empty() ||
      get(effective.config, "limits.memory.enforce") != "soft")
    return {};
  return fail(fault::invalid,
              "Project \"" + in.name + "\" has \"limits.memory\": \"limits.memory.enforce\" must be hard");
}

} // namespace troupe

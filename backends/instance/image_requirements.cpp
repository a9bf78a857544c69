#include "backends/instance/image_requirements.hpp"

#include <unistd.h>

namespace troupe {
namespace {

std::string_view requirement(const config_map& config, std::string_view name) {
  return get(config, "image.requirements." + std::string{name});
}

bool is_ruled_out(const config_map& config, std::string_view name) {
  auto value = requirement(config, name);
  return !value.empty() && !is_true(value);
}

tl::unexpected<error> unmet_requirement(const std::string& name, const std::string& problem, const std::string& help) {
  return fail(fault::invalid,
              "The image used by this instance " + problem + " (image.requirements." + name + "). " + help);
}

} // namespace

outcome<void> check_container_requirements(const config_map& config, bool cgroup_v1) {
  if (requirement(config, "cgroup") == "v1" && !cgroup_v1)
    return unmet_requirement("cgroup", "requires a host with cgroup v1",
                             "Boot the host with systemd.unified_cgroup_hierarchy=0, or run the image as a VM");
  if (is_true(requirement(config, "nesting")) && !is_true(get(config, "security.nesting")))
    return unmet_requirement("nesting", "requires nesting", "Set security.nesting=true on the instance");
  if (is_ruled_out(config, "privileged") && is_true(get(config, "security.privileged")))
    return unmet_requirement("privileged", "is incompatible with privileged containers",
                             "Set security.privileged=false on the instance");
  return {};
}

bool host_has_cgroup_v1() { return ::access("/sys/fs/cgroup/systemd", F_OK) == 0; }

outcome<void> check_vm_requirements(const config_map& config, bool secure_boot) {
  if (!secure_boot || !is_ruled_out(config, "secureboot")) return {};
  std::string setting = get(config, "boot.mode").empty() ? "security.secureboot=false" : "boot.mode=uefi-nosecureboot";
  return unmet_requirement("secureboot", "is incompatible with Secure Boot", "Set " + setting + " on the instance");
}

} // namespace troupe

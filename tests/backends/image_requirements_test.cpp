#include "tests/support/catch.hpp"

#include "backends/instance/image_requirements.hpp"

using namespace troupe;

namespace {

/// Whether the requirement is refused with this advice; without advice, whether it is met.
bool advises(const outcome<void>& checked, std::string_view advice) {
  if (checked) return advice.empty();
  return !advice.empty() && checked.error().message.find(advice) != std::string::npos;
}

} // namespace

TEST_CASE("a container that does not meet its image's requirements is refused with what to set", "[requirements]") {
  struct row {
    config_map config;
    bool cgroup_v1;
    const char* advice;
  };
  const row rows[] = {
      {{}, false, ""},
      {{{"image.requirements.nesting", "true"}}, false, "security.nesting=true"},
      {{{"image.requirements.nesting", "true"}, {"security.nesting", "true"}}, false, ""},
      {{{"image.requirements.nesting", "false"}}, false, ""},
      {{{"image.requirements.privileged", "false"}}, false, ""},
      {{{"image.requirements.privileged", "false"}, {"security.privileged", "true"}},
       false,
       "security.privileged=false"},
      {{{"image.requirements.privileged", "true"}, {"security.privileged", "true"}}, false, ""},
      {{{"image.requirements.cgroup", "v1"}}, false, "systemd.unified_cgroup_hierarchy=0"},
      {{{"image.requirements.cgroup", "v1"}}, true, ""},
      {{{"image.requirements.secureboot", "false"}, {"image.requirements.unknown", "true"}}, false, ""},
  };
  for (const auto& each : rows) {
    INFO("row " << &each - rows);
    CHECK(advises(check_container_requirements(each.config, each.cgroup_v1), each.advice));
  }
}

TEST_CASE("a VM whose image cannot use Secure Boot is refused with the key that enabled it", "[requirements]") {
  config_map config{{"image.requirements.cdrom_agent", "true"}, {"image.requirements.cgroup", "v1"}};
  CHECK(check_vm_requirements(config, true));
  config["image.requirements.secureboot"] = "false";
  CHECK(check_vm_requirements(config, false));
  CHECK(advises(check_vm_requirements(config, true), "security.secureboot=false"));
  config["boot.mode"] = "uefi-secureboot";
  CHECK(advises(check_vm_requirements(config, true), "boot.mode=uefi-nosecureboot"));
}

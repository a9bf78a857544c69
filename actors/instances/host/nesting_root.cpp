#include "actors/instances/host/nesting_root.hpp"

#include "actors/messaging/pool_drivers.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/records/instance_records.hpp"
#include "actors/storage/pools.hpp"
#include "backends/instance/instance_driver.hpp"
#include "backends/storage/overlay_volumes.hpp"

namespace troupe {
namespace {

constexpr warning_kind no_nested_overlays{"Storage pool does not support overlays in containers",
                                          schema::Warning::Severity::MODERATE};

void report_overlay_support(const services& with, const std::string& pool, bool supported) {
  auto url = "/1.0/storage-pools/" + pool;
  if (supported) return resolve_warning(with, no_nested_overlays, "", url);
  raise_warning(with, no_nested_overlays, "", url,
                "The file system of storage pool " + pool +
                    " cannot hold the layers of an overlay mount, so the overlay storage of Docker and Podman does not "
                    "work in its containers. Attach a volume of a pool on ext4, XFS or btrfs at /var/lib/docker");
}

} // namespace

outcome<void> prepare_nesting_root(services& with, schema::InstanceSpec::Reader spec, const config_map& config,
                                   root_mount& root) {
  if (spec.getType() != schema::InstanceType::CONTAINER || !is_true(get(config, "security.nesting"))) return {};
  auto pool = text(spec.getPool());
  auto driver = with.pools->find(pool);
  auto* volumes = driver ? overlay_volumes::of(*driver) : nullptr;
  if (!volumes) return {};
  report_overlay_support(with, pool, volumes->supports_nested_overlays());
  auto key = instance_key(view(spec.getProject()), view(spec.getName()));
  if (!root.lower.empty()) with.driver(spec.getType()).end_file_sessions(key); // they have the overlay mounted
  auto plain = volumes->flatten(volume_named(volume_word(spec.getType(), key)));
  if (!plain)
    return fail(plain.error().code,
                "Cannot copy the image into the root disk, as security.nesting requires: " + plain.error().message);
  root = std::move(*plain);
  return {};
}

} // namespace troupe

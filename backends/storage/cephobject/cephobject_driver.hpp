#pragma once

#include "backends/storage/bucket_store.hpp"
#include "backends/storage/ceph/ceph_driver.hpp"

#include <array>
#include <mutex>
#include <nlohmann/json_fwd.hpp>

namespace troupe {

inline constexpr storage_traits cephobject_traits{
    .name = "cephobject", .is_remote = true, .holds = pool_content::buckets};

extern const value_form gateway_url, bucket_prefix, certificate_path;

// clang-format off
inline constexpr config_key cephobject_keys[] = {
    {"source", forms::text, "", "No effect", {.per_member = true}},
    {"cephobject.bucket.name_prefix", bucket_prefix, "", "Prefix of the names that new buckets have in the gateway"},
    {"cephobject.cluster_name", ceph_name, "ceph", "The cluster, whose settings are in /etc/ceph/NAME.conf; cannot be changed"},
    {"cephobject.radosgw.endpoint", gateway_url, "", "URL of the S3 API of radosgw; required"},
    {"cephobject.radosgw.endpoint_cert_file", certificate_path, "",
     "File with the gateway's TLS certificate. If unset, the host's certificate authorities verify it"},
    {"cephobject.user.name", ceph_name, "admin", "The Ceph user for radosgw-admin, without \"client.\""},
    {"volatile.pool.pristine", forms::text, "", "No effect", {.per_member = true}},
};
// clang-format on

/// Empty if radosgw-admin is not installed.
std::string cephobject_version();

/// S3 buckets in Ceph's radosgw. As in LXD, a bucket belongs to a gateway user of the same name, and its keys are
/// subusers. The pool itself has nothing in Ceph or on the host.
class cephobject_driver final : public storage_driver, private bucket_store {
public:
  cephobject_driver(pool_place place, config_map config) : place_{std::move(place)}, config_{std::move(config)} {}
  storage_traits traits() const noexcept override { return cephobject_traits; }
  outcome<config_map> complete(config_map config) override;
  outcome<config_map> judge_change(const config_map& now, config_map wanted) const override;
  outcome<void> adapt(const config_map& config) override;
  outcome<void> create() override;
  outcome<void> destroy() override { return {}; }
  outcome<void> open() override { return {}; }
  outcome<void> close() override { return {}; }
  outcome<pool_space> space() override { return pool_space{}; }
  pool_health check() override { return {}; }
  bucket_store* buckets() override { return this; }

  outcome<std::vector<volume_id>> list() override { return std::vector<volume_id>{}; }
  outcome<void> create_volume(const volume_id&, const volume_request&) override { return no_volumes(); }
  outcome<new_volume_ptr> begin_volume(const volume_id&, const volume_request&) override { return no_volumes(); }
  outcome<void> clone_volume(const volume_id&, const volume_id&, const volume_request&) override {
    return no_volumes();
  }
  outcome<void> seal_volume(const volume_id&) override { return no_volumes(); }
  bool is_sealed(const volume_id&) override { return false; }
  outcome<void> rename_volume(const volume_id&, const volume_id&) override { return no_volumes(); }
  outcome<void> destroy_volume(const volume_id&) override { return {}; }
  outcome<void> empty_trash() override { return {}; }
  std::string maker_of(const volume_id&) const override { return {}; }
  outcome<root_mount> use(const volume_id&) override { return no_volumes(); }
  outcome<uint64_t> usage(const volume_id&) override { return no_volumes(); }

private:
  outcome<void> create_bucket(const bucket_id& id) override;
  outcome<bool> configure_bucket(const bucket_id& id, const std::function<outcome<bucket_settings>()>& wanted) override;
  outcome<void> destroy_bucket(const bucket_id& id) override;

  static tl::unexpected<error> no_volumes() { return fail(fault::unsupported, "A cephobject pool holds only buckets"); }
  std::string setting(std::string_view key) const;
  outcome<std::string> certificate() const;
  outcome<std::string> administer(std::vector<std::string> words, const std::string& input = {},
                                  std::chrono::seconds deadline = std::chrono::minutes{2}) const;
  outcome<nlohmann::json> read_user(const std::string& name) const;
  outcome<nlohmann::json> read_owner(const bucket_id& id) const;
  std::mutex& lock_of(const bucket_id& id) {
    return bucket_locks_[std::hash<std::string>{}(id.name) % bucket_locks_.size()];
  }

  const pool_place place_;
  mutable std::mutex settings_;
  config_map config_;
  std::array<std::mutex, 16> bucket_locks_;
};

} // namespace troupe

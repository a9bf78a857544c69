#include "actors/records/member_parts.hpp"
#include "actors/records/volume_records.hpp"
#include "actors/resources/hooks.hpp"
#include "actors/storage/bucket_keys.hpp"
#include "actors/storage/bucket_steps.hpp"
#include "actors/storage/volume_keys.hpp"
#include "messages/json.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

constexpr size_t bucket_name_min = 3, bucket_name_max = 63;
constexpr const char* first_key_name = "admin";

constexpr config_key bucket_config_keys[] = {
    {"size", forms::size, "", "Quota of the bucket. If unset, the pool's volume.size at its creation"},
    {"user.*", forms::anything, "", "Free-form user data"},
};

config_map bucket_pool_config(const snapshot& records, std::string_view pool) {
  auto record = load<schema::PoolSpec>(records, table::pools, pool);
  return record ? config_in(*record) : config_map{};
}

outcome<void> check_bucket_name(const resource_change& change) {
  TRY(check_pool_holds(change.records, change.id.names[0], pool_content::buckets));
  auto& name = change.new_name();
  auto most = bucket_name_max -
              get(bucket_pool_config(change.records, change.id.names[0]), "cephobject.bucket.name_prefix").size();
  if (name.size() >= bucket_name_min && name.size() <= most && name[0] != '-' && name[0] != '.' &&
      name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.-") == name.npos)
    return {};
  return fail(fault::invalid, "The name of a bucket must have 3 to " + std::to_string(most) +
                                  " lower-case letters, digits, '.' and '-', and start with a letter or digit");
}

outcome<void> complete_bucket(resource_change& change) {
  if (!change.creates()) return {};
  auto bucket = change.after.as<schema::StorageBucket>();
  auto pool = bucket_pool_config(change.records, change.id.names[0]), config = to_map(bucket.asReader().getConfig());
  if (pool.contains("volume.size")) config.emplace("size", pool["volume.size"]);
  fill(bucket.initConfig(count(config)), config);
  bucket.setPool(change.id.names[0]);
  bucket.setStoredName(pool["cephobject.bucket.name_prefix"] + change.name());
  bucket.setUuid(make_uuid_v4());
  return {};
}

void plan_new_bucket(resource_change& change, schema::StorageBucket::Reader bucket) {
  auto key = message<schema::StorageBucketKey>::make([](schema::StorageBucketKey::Builder first) {
    first.setName(first_key_name);
    first.setDescription("Admin user");
    first.setRole("admin");
    generate_credentials(first);
  });
  change.plan.commit.writes.push_back(put(bucket_keys_table(), change.id.key() + '/' + first_key_name, key));
  bucket_settings settings{size_of_bucket(bucket), {{first_key_name, key.read(bucket_key_in)}}};
  change.plan.input = std::make_shared<const bucket_change>(bucket_change{[settings](auto& into) { into = settings; }});
  change.plan.before.push_back(bucket_step("bucket.create", change.id.key(), bucket));
}

outcome<void> apply_bucket(resource_change& change) {
  auto bucket = change.after.asReader().as<schema::StorageBucket>();
  if (change.creates()) {
    plan_new_bucket(change, bucket);
  } else if (change.is(change_verb::REMOVE)) { // its keys go first, which shows that the object store answers
    add_bucket_change(change.plan, change.id.key(), bucket, {[](auto& into) { into.keys.clear(); }, true});
    change.plan.after = {bucket_step("bucket.destroy", change.id.key(), bucket)};
  } else if (auto size = size_of_bucket(bucket); size != size_of_bucket(change.before.as<schema::StorageBucket>())) {
    add_bucket_change(change.plan, change.id.key(), bucket, {[size](auto& into) { into.size = size; }});
  }
  return {};
}

references pool_of_bucket(expander&, std::string_view, std::string_view bytes) {
  references out;
  out.both(table::pools, bucket_record::from_bytes(bytes).read([](auto bucket) { return text(bucket.getPool()); }));
  return out;
}

std::string s3_url_of(const resource_view& shown) {
  auto bucket = shown.spec.as<schema::StorageBucket>();
  auto pool = bucket_pool_config(shown.records, view(bucket.getPool()));
  return std::string{trimmed(get(pool, "cephobject.radosgw.endpoint"), "/")} + '/' + text(bucket.getStoredName());
}

// All members reach a bucket, so it has no location.
void show_bucket(const resource_view& shown, std::string& json) {
  write_json_name(json, "s3_url");
  write_json_string(json, s3_url_of(shown));
  write_json_name(json, "location");
  write_json_string(json, "");
}

} // namespace

resource_hooks storage_bucket_hooks() {
  return {
      .spec = capnp::Schema::from<schema::StorageBucket>(),
      .post = capnp::Schema::from<schema::StorageBucketsPost>(),
      .put = capnp::Schema::from<schema::StorageBucketPut>(),
      .example = R"({"name": "photos", "config": {"size": "10GiB"}})",
      .keys = bucket_config_keys,
      .validate_name = check_bucket_name,
      .validate = complete_bucket,
      .apply = apply_bucket,
      .names = pool_of_bucket,
      .held = {table::pools},
      .shows_used_by = false,
      .show = show_bucket,
      .show_on_bus = [](const resource_view& shown,
                        capnp::DynamicStruct::Builder to) { to.set("s3Url", capnp::Text::Reader{s3_url_of(shown)}); },
      .answers_with =
          [](const resource_id& bucket) {
            auto key = bucket.below(first_key_name);
            key.kind = find_resource_kind("storage_bucket_key");
            return key;
          }};
}

} // namespace troupe

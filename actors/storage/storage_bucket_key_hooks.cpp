#include "actors/records/names.hpp"
#include "actors/resources/hooks.hpp"
#include "actors/storage/bucket_keys.hpp"
#include "actors/storage/bucket_steps.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

constexpr size_t credential_bytes_max = 128, bucket_keys_max = 256;

std::string key_of_bucket(const resource_change& change) {
  auto key = change.id.key();
  return key.substr(0, key.rfind('/'));
}

// In the gateway, a key is named BUCKET:NAME.
outcome<void> check_bucket_key_name(const resource_change& change) {
  TRY(check_plain_name("Storage bucket key", change.new_name()));
  if (change.new_name().find(':') != std::string::npos)
    return fail(fault::invalid, "The name of a storage bucket key must not contain a colon");
  if (keys_of(change.records, bucket_keys_table(), key_of_bucket(change) + '/').size() < bucket_keys_max) return {};
  return fail(fault::too_large, "A bucket can have at most " + std::to_string(bucket_keys_max) + " keys");
}

bool is_credential(std::string_view value) {
  return value.size() <= credential_bytes_max && std::ranges::all_of(value, [](char c) { return c > ' ' && c < 0x7f; });
}

outcome<void> validate_bucket_key(resource_change& change) {
  auto key = change.after.as<schema::StorageBucketKey>();
  if (key.getRole().size() == 0) key.setRole("read-only");
  generate_credentials(key);
  auto wanted = bucket_key_in(key);
  if (!has_word("admin read-only", view(key.asReader().getRole())))
    return fail(fault::invalid, "The role of a storage bucket key must be admin or read-only");
  if (!is_credential(wanted.access_key) || !is_credential(wanted.secret_key))
    return fail(fault::invalid, "An access key or a secret key can have up to 128 ASCII characters, without spaces");
  if (wanted.access_key.find_first_of("/:,=") != std::string::npos) // they separate the parts of a signature
    return fail(fault::invalid, "An access key must not contain '/', ':', ',' or '='");
  return {};
}

// The gateway refuses an access key of another bucket itself, but would replace one of the same bucket.
outcome<batch> admit_access_key(const snapshot& now, const std::string& bucket, const std::string& own,
                                const std::string& access_key) {
  for (auto& key : keys_of(now, bucket_keys_table(), bucket + '/'))
    if (key != own &&
        load<schema::StorageBucketKey>(now, bucket_keys_table(), key)->read(bucket_key_in).access_key == access_key)
      return fail(fault::already_exists, "The access key is already in use");
  constexpr const char* mark = "bucket keys"; // changes of keys commit one after the other
  return batch{{unchanged(now, table::counters, mark)}, {{table::counters, mark, make_uuid_v4()}}};
}

outcome<void> apply_bucket_key(resource_change& change) {
  auto bucket_key = key_of_bucket(change);
  bool removes = change.is(change_verb::REMOVE);
  auto wanted = bucket_key_in(change.after.asReader().as<schema::StorageBucketKey>());
  auto apply = [name = change.name(), wanted, removes](bucket_settings& into) {
    removes ? void(into.keys.erase(name)) : void(into.keys.insert_or_assign(name, wanted));
  };
  load<schema::StorageBucket>(change.records, buckets_table(), bucket_key)->read([&](auto bucket) {
    add_bucket_change(change.plan, bucket_key, bucket, {apply, removes});
  });
  change.plan.commit.conditions.push_back(unchanged(change.records, buckets_table(), bucket_key));
  if (!removes)
    change.plan.admit = [bucket_key, own = change.id.key(), access_key = wanted.access_key](const snapshot& now) {
      return admit_access_key(now, bucket_key, own, access_key);
    };
  return {};
}

} // namespace

void generate_credentials(schema::StorageBucketKey::Builder key) {
  if (key.getAccessKey().size() == 0) key.setAccessKey(upper(random_hex(10)));
  if (key.getSecretKey().size() == 0) key.setSecretKey(random_hex(20));
}

resource_hooks storage_bucket_key_hooks() {
  return {.spec = capnp::Schema::from<schema::StorageBucketKey>(),
          .post = capnp::Schema::from<schema::StorageBucketKey>(),
          .put = capnp::Schema::from<schema::StorageBucketKeyPut>(),
          .example = R"({"name": "reader", "role": "read-only"})",
          .secret_field = "secretKey",
          .validate_name = check_bucket_key_name,
          .validate = validate_bucket_key,
          .apply = apply_bucket_key,
          .shows_used_by = false,
          .answers_with = [](const resource_id& key) { return key; }};
}

} // namespace troupe

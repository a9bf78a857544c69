#include "actors/records/bucket_records.hpp"

#include "persist/tables.hpp"
#include "runtime/base/size.hpp"

namespace troupe {

table buckets_table() { return *table_named("storage_buckets"); }
table bucket_keys_table() { return *table_named("storage_bucket_keys"); }

bucket_id id_of_bucket(schema::StorageBucket::Reader bucket) {
  return {text(bucket.getStoredName()), text(bucket.getUuid())};
}

uint64_t size_of_bucket(schema::StorageBucket::Reader bucket) {
  return parse_size(get(to_map(bucket.getConfig()), "size")).value_or(0);
}

bucket_key bucket_key_in(schema::StorageBucketKey::Reader key) {
  return {view(key.getRole()) == "admin", text(key.getAccessKey()), text(key.getSecretKey())};
}

std::optional<bucket_settings> recorded_settings(const snapshot& records, const std::string& key, const bucket_id& id) {
  auto bucket = load<schema::StorageBucket>(records, buckets_table(), key);
  if (!bucket || bucket->read(id_of_bucket).uuid != id.uuid) return std::nullopt;
  bucket_settings out{bucket->read(size_of_bucket), {}};
  records.scan(bucket_keys_table(), key + '/', [&](std::string_view each, std::string_view bytes) {
    out.keys.emplace(each.substr(key.size() + 1),
                     message<schema::StorageBucketKey>::from_bytes(bytes).read(bucket_key_in));
    return true;
  });
  return out;
}

} // namespace troupe

#pragma once

#include "actors/records/records.hpp"
#include "backends/storage/bucket_store.hpp"
#include "messages/storage_bucket.capnp.h"

namespace troupe {

// A bucket's key is PROJECT/POOL/NAME, and that of one of its S3 keys PROJECT/POOL/BUCKET/NAME.

using bucket_record = message<schema::StorageBucket>;

inline constexpr const char* buckets_feature = "features.storage.buckets";
inline constexpr uint32_t buckets_format = 11;

table buckets_table();
table bucket_keys_table();

bucket_id id_of_bucket(schema::StorageBucket::Reader bucket);
/// 0: it has no quota.
uint64_t size_of_bucket(schema::StorageBucket::Reader bucket);
bucket_key bucket_key_in(schema::StorageBucketKey::Reader key);
/// What the records say. nullopt: that key has no record, or the one of another bucket.
std::optional<bucket_settings> recorded_settings(const snapshot& records, const std::string& key, const bucket_id& id);

} // namespace troupe

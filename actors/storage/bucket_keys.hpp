#pragma once

#include "messages/storage_bucket.capnp.h"

namespace troupe {

/// Gives the key a random access key and secret key where it has none.
void generate_credentials(schema::StorageBucketKey::Builder key);

} // namespace troupe

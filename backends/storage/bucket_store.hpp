#pragma once

#include "messages/error.hpp"

#include <functional>
#include <map>
#include <string>

namespace troupe {

struct bucket_id {
  std::string name; // in the object store
  std::string uuid; // of its record. A bucket of that name with another UUID is somebody else's, and is never changed
};

struct bucket_key {
  bool may_write = false;
  std::string access_key, secret_key;
};

struct bucket_settings {
  uint64_t size = 0;                      // 0: no quota
  std::map<std::string, bucket_key> keys; // by name
};

/// The S3 buckets of one pool. Calls block, and may be repeated.
class bucket_store {
public:
  /// The bucket has no key afterwards that anybody knows. already_exists: the name is taken.
  virtual outcome<void> create_bucket(const bucket_id& id) = 0;
  /// Gives the bucket the settings that `wanted` returns, and returns whether they differed. `wanted` is called as late
  /// as possible, and calls for one bucket do not overlap. not_found: there is no such bucket.
  virtual outcome<bool> configure_bucket(const bucket_id& id,
                                         const std::function<outcome<bucket_settings>()>& wanted) = 0;
  /// With all its objects and keys.
  virtual outcome<void> destroy_bucket(const bucket_id& id) = 0;

protected:
  ~bucket_store() = default;
};

} // namespace troupe

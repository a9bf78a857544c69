#pragma once

#include "persist/store.hpp"

#include <map>

namespace troupe {

// A backup of a cluster's database: a line that names the format, a line with the SHA-256 of the rest, and a
// ClusterBackup message.

/// The replicated tables of one moment, which include the cluster's private key.
std::string encode_cluster_backup(const snapshot& records);

struct cluster_backup {
  int64_t created_at = 0;
  std::map<table, std::map<std::string, std::string>> tables = {};

  const std::map<std::string, std::string>& records_of(table where) const;
};
/// fault::invalid: it is no backup, or is damaged. fault::newer_format.
outcome<cluster_backup> decode_cluster_backup(std::string_view bytes);

inline constexpr uint64_t cluster_backup_bytes_max = 512 << 20;

} // namespace troupe

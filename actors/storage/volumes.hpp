#pragma once

#include "actors/records/project_use.hpp"
#include "actors/storage/pools.hpp"
#include "messages/unique_fd.hpp"

namespace troupe {

// Custom volumes: file systems, or disks of virtual machines (volume_content.hpp), that belong to no instance and may
// be attached to several, as disks with `pool` and `source`. Ids on disk are the instances' own, whichever ranges these
// have. Records are PROJECT/POOL/NAME in table::custom_volumes; PROJECT is the one whose volumes the caller's project
// uses (feature::volumes).

/// Whether a volume of that content can have that config in that pool.
outcome<void> check_volume_config(const snapshot& records, const std::string& pool, std::string_view content,
                                  const config_map& config);

constexpr uint64_t iso_sector_bytes = 2048;

/// What a new ISO image holds, as the gateway has spooled it or as it was downloaded.
struct volume_upload {
  unique_fd file;
  uint64_t size = 0; // of the file; the volume has whole sectors
};

/// Requests to the pools actor. -> operation_record
struct create_volume {
  std::string pool;
  envelope<schema::VolumesPost> request;
  std::shared_ptr<const volume_upload> upload = nullptr;
  bool restores = false;      // a backup brings what it holds, an ISO image perhaps
  std::string departure = {}; // the volume moves here from another member: the id of that member's operation
  bool is_shared = false;     // it is on a shared pool, and is taken from the other member instead of received
};
/// Whether its source is a URL: see volume_download.hpp.
bool is_download(const create_volume& request);

struct update_volume {
  std::string pool, name, etag;
  envelope<schema::VolumePut> request;
  bool patch = false;
};
struct move_volume { // another name, pool or project
  std::string pool, name;
  envelope<schema::VolumePost> request;
  std::string member = {}; // instead: the cluster member that it moves to
};
/// Whether the request leaves the volume's name, pool and project as they are.
bool names_same_volume(schema::VolumePost::Reader post, const header& head, std::string_view pool,
                       std::string_view name);
struct delete_volume {
  std::string pool, name;
  std::shared_ptr<const header> head;
};

outcome<std::shared_ptr<saga>> plan_of(const snapshot& records, const create_volume& request);
outcome<std::shared_ptr<saga>> plan_of(const snapshot& records, const update_volume& request);
outcome<std::shared_ptr<saga>> plan_of(const snapshot& records, const move_volume& request);
outcome<std::shared_ptr<saga>> plan_of(const snapshot& records, const delete_volume& request);

} // namespace troupe

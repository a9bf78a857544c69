#pragma once

#include "cli/remote/remote.hpp"

#include <functional>
#include <optional>

namespace troupe {

/// A path in an instance or a custom volume: "web/etc/hosts", "office:web/etc/hosts".
struct place {
  remote on;
  std::string collection;  // the URL of the instances, or of a pool's custom volumes
  std::string owner, path; // the path begins with a slash
  bool ends_in_slash = false;

  std::string url(const std::string& below, const std::string& query = "") const;
  std::string target(const std::string& at) const;
};
/// In a volume if the call has the argument POOL, which then names the remote.
outcome<place> find_place(const invocation& call, const std::string& typed);

/// "/srv" and "a" make "/srv/a".
std::string join_path(const std::string& folder, const std::string& name);
std::string last_part(const std::string& path);

struct file_facts {
  std::string type; // "file", "directory" or "symlink"
  mode_t mode = 0644;
  uint64_t size = 0;
  long uid = 0, gid = 0;
};

/// Facts first, then the content as it comes: of a directory its names as JSON, of a link where it leads.
outcome<file_facts> fetch_file(const place& at, const std::string& path,
                               const std::function<outcome<void>(const file_facts&)>& head, const body_taker& taker);
/// A small one at once: of a directory the names in it.
struct small_file {
  file_facts facts;
  std::string content;
  std::vector<std::string> names;
};
outcome<small_file> fetch_small(const place& at, const std::string& path);
/// What is there, if anything.
outcome<std::optional<file_facts>> look_at(const place& at, const std::string& path);

struct file_rights {
  std::optional<long> uid, gid, mode;
  std::vector<std::string> modified = {}; // of "uid", "gid" and "mode": those that an existing file gets too
};
outcome<void> send_file(const place& at, const std::string& path, const char* type, const file_rights& rights,
                        std::vector<body_piece> content, const std::function<void(uint64_t, uint64_t)>& progress = {});
outcome<void> make_folders(const place& at, const std::string& path, const file_rights& rights);

} // namespace troupe

#pragma once

#include "cli/base/arriving_file.hpp"
#include "runtime/base/sha256.hpp"

#include <nlohmann/json_fwd.hpp>
#include <string>
#include <string_view>
#include <vector>

namespace troupe {

class progress;
class server;

/// A file of an image on its way.
struct arriving_part {
  arriving_file file;
  sha256_sum sum = {};
  uint64_t size = 0;
  std::string start = {}; // its first bytes tell what it is

  outcome<void> write(std::string_view bytes);
};

/// Brings an image (as the API describes it) into hidden files of `folder`, from `url` with its export: one file, or
/// its metadata and its root file system. They are what the fingerprint says, and go unless they are kept.
outcome<std::vector<arriving_part>> receive_image(const server& daemon, const std::string& url,
                                                  const nlohmann::json& image, const std::string& folder,
                                                  progress& shown);

} // namespace troupe

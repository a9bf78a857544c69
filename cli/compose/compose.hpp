#pragma once

#include "messages/error.hpp"

#include <map>
#include <nlohmann/json.hpp>
#include <set>
#include <vector>

namespace troupe {

struct input_file {
  std::string path, text; // the path "-" is stdin
};

namespace compose {

using nlohmann::json;
using text_map = std::map<std::string, std::string>;

struct options {
  std::string name = {};
  std::vector<std::string> env_files = {}, profiles = {};
  text_map environment = {}; // of the client
};

/// What the conversion has to know about the server.
struct destination {
  std::string project = "default", pool = {};
  std::vector<std::string> profile_nics = {};
  bool is_local = true;                                               // it sees the client's files
  bool inherits_networks = false, inherits_volumes = false;           // from the project default
  std::map<std::string, std::set<std::string>> pools_of_volumes = {}; // by the names of those that exist
  bool allows_aliases = true;
  bool knows_origin = true; // the field `origin` of a document
};

/// Lines of the form "KEY: REASON".
struct findings {
  std::set<std::string> warnings;    // the application works without the key
  std::set<std::string> unsupported; // it may not
  std::set<std::string> invalid;     // these fail the conversion
};

struct converted_stack {
  json document;
  findings found;
  std::set<std::string> missing_directories; // sources of bind mounts, to be created before the apply
};

bool is_compose_file(const input_file& file);

/// Converts Compose files to a document for an apply. Later files override earlier ones. Reads the files that they
/// refer to, and changes nothing.
outcome<converted_stack> convert(const std::vector<input_file>& files, const options& given, const destination& to);

} // namespace compose
} // namespace troupe

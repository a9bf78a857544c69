#pragma once

#include "cli/remote/remote.hpp"
#include "cli/yaml/typed_yaml.hpp"

#include <functional>
#include <nlohmann/json_fwd.hpp>
#include <span>
#include <string>

namespace troupe {

/// One resource of the API that a command works on.
struct resource {
  remote on;
  std::string path;                     // "/1.0/profiles/web"
  std::string noun, name;               // "profile", "web"
  std::span<const yaml_field> writable; // what a PUT takes

  std::string url(const std::string& query = "") const { return on.url(path, query); }
  std::string title() const { return noun + " " + name; }
};

/// Gets the writable part and changes it; an error is passed on, and nothing is changed.
using resource_change = std::function<outcome<void>(nlohmann::json& writable)>;

outcome<nlohmann::json> read_resource(const resource& one);

/// Applies a change, and retries if another client has changed the resource meanwhile.
outcome<void> change_resource(const resource& one, const resource_change& change);

/// Sends a request without or with a body (null: none), and waits for what it begins.
outcome<void> request_change(const resource& one, const std::string& method, const nlohmann::json& body);
/// The same with the options of `run_destructive`.
outcome<void> destroy_data(const resource& one, const invocation& call, const std::string& method,
                           const nlohmann::json& body);
outcome<void> create_resource(const remote& on, const std::string& collection, const nlohmann::json& body);

/// In an editor, or as YAML on stdin says.
outcome<void> edit_resource(const resource& one);

/// "limits.cpu=2 user.x=a=b", also "limits.cpu 2"; a value "-" is read from stdin.
outcome<nlohmann::json> read_pairs(std::span<const std::string> words);

} // namespace troupe

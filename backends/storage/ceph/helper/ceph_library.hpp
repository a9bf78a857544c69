#pragma once

#include <memory>
#include <nlohmann/json.hpp>
#include <rbd/librbd.h>
#include <string>

namespace troupe::ceph {

using json = nlohmann::json;

/// Ends a call of the worker.
struct failure {
  int number; // an errno
  std::string detail = {};
};

/// Returns the result of a library call, unless it is a negative errno.
inline int checked(int result) { return result < 0 ? throw failure{-result} : result; }

/// A function of librbd, or of the librados that it loads.
void* symbol(const char* name);
#define CEPH(function) reinterpret_cast<decltype(&(function))>(::troupe::ceph::symbol(#function))

/// The worker's connection to one OSD pool. Both parts are opened on first use, and stay open.
class connection {
public:
  /// `site`: {"cluster", "user", "pool"}.
  explicit connection(json site) : site_(std::move(site)) {}
  rados_t cluster();
  rados_ioctx_t pool();

private:
  json site_;
  rados_t cluster_ = nullptr;
  rados_ioctx_t pool_ = nullptr;
};

/// Runs a command of the monitors, waits for the map that results, and returns the parsed output.
json run_command(connection& to, json command);

using image_ptr = std::unique_ptr<void, int (*)(rbd_image_t)>;
/// The image that a request names by {"id"} or {"name"}, and the name of its snapshot with the number {"snapshot"}.
image_ptr open_image(connection& to, const json& request, bool writes);
std::string snapshot_name(const image_ptr& image, const json& request);
std::string image_name(const image_ptr& image);

/// The call in rbd_mapping.cpp.
json map_image(connection& to, const json& request);
/// The calls in rbd_diffs.cpp.
json export_diff(connection& to, const json& request);
json import_diff(connection& to, const json& request);

struct call_row {
  std::string_view name;
  json (*perform)(connection& to, const json& request);
};
/// Null: the call is not of that library.
const call_row* find_rados_call(std::string_view name);
const call_row* find_rbd_call(std::string_view name);

} // namespace troupe::ceph

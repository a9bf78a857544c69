// Calls of librados: commands of the monitors, and the key-value maps (omap) of objects.
#include "backends/storage/ceph/helper/ceph_library.hpp"
#include "messages/json_text.hpp"

#include <algorithm>
#include <cerrno>
#include <memory>
#include <utility>

namespace troupe::ceph {
namespace {

constexpr uint64_t keys_per_read = 1000;

using operation_ptr = std::unique_ptr<void, void (*)(void*)>;

/// Strings as the parallel arrays that librados takes.
struct text_arrays {
  std::vector<const char*> texts;
  std::vector<size_t> sizes;
  void add(const std::string& text) {
    texts.push_back(text.data());
    sizes.push_back(text.size());
  }
};

const std::string& text_of(const json& value) { return value.get_ref<const std::string&>(); }

// {"command": {"prefix": …}}
json command(connection& to, const json& request) { return run_command(to, request.at("command")); }

// Runs the read, and adds its entries. A missing object has none. Returns the last key.
std::string collect(connection& to, const json& request, const operation_ptr& read, rados_omap_iter_t entries,
                    json& into) {
  operation_ptr owned{entries, CEPH(rados_omap_get_end)};
  int result = CEPH(rados_read_op_operate)(read.get(), to.pool(), text_of(request.at("object")).c_str(), 0);
  if (result == -ENOENT) return {};
  checked(result);
  std::string last;
  char *key = nullptr, *value = nullptr;
  size_t key_size = 0, value_size = 0;
  while (checked(CEPH(rados_omap_get_next2)(entries, &key, &value, &key_size, &value_size)), key)
    into[last.assign(key, key_size)] = value ? std::string{value, value_size} : "";
  return last;
}

// {"object", "keys": […]}: those that exist, with their values.
json get_keys(connection& to, const json& request) {
  text_arrays keys;
  for (auto& key : request.at("keys")) keys.add(text_of(key));
  operation_ptr read{CEPH(rados_create_read_op)(), CEPH(rados_release_read_op)};
  rados_omap_iter_t entries = nullptr;
  int result = 0;
  auto* get = CEPH(rados_read_op_omap_get_vals_by_keys2);
  get(read.get(), keys.texts.data(), keys.texts.size(), keys.sizes.data(), &entries, &result);
  auto out = json::object();
  collect(to, request, read, entries, out);
  return out;
}

// {"object", "prefix"}: all keys that start so, with their values.
json scan_keys(connection& to, const json& request) {
  auto out = json::object();
  std::string last;
  for (unsigned char more = 1; std::exchange(more, 0) != 0;) {
    operation_ptr read{CEPH(rados_create_read_op)(), CEPH(rados_release_read_op)};
    rados_omap_iter_t entries = nullptr;
    int result = 0;
    auto* scan = CEPH(rados_read_op_omap_get_vals2);
    scan(read.get(), last.c_str(), text_of(request.at("prefix")).c_str(), keys_per_read, &entries, &more, &result);
    last = collect(to, request, read, entries, out);
    if (last.empty()) break;
  }
  return out;
}

// {"object", "expect": {KEY: VALUE}, "set": {KEY: VALUE}}, atomically. An empty value stands for a missing key.
// ECANCELED: an expectation does not hold.
json change_keys(connection& to, const json& request) {
  operation_ptr write{CEPH(rados_create_write_op)(), CEPH(rados_release_write_op)};
  auto* compare = CEPH(rados_write_op_omap_cmp2);
  for (auto& [key, value] : request.at("expect").get_ref<const json::object_t&>())
    compare(write.get(), key.data(), LIBRADOS_CMPXATTR_OP_EQ, text_of(value).data(), key.size(), text_of(value).size(),
            nullptr);
  text_arrays erased, keys, values;
  for (auto& [key, value] : request.at("set").get_ref<const json::object_t&>()) {
    (text_of(value).empty() ? erased : keys).add(key);
    if (!text_of(value).empty()) values.add(text_of(value));
  }
  auto* erase = CEPH(rados_write_op_omap_rm_keys2);
  auto* set = CEPH(rados_write_op_omap_set2);
  // In this order: setting creates the object, and erasing fails without it.
  if (!keys.texts.empty())
    set(write.get(), keys.texts.data(), values.texts.data(), keys.sizes.data(), values.sizes.data(), keys.texts.size());
  if (!erased.texts.empty()) erase(write.get(), erased.texts.data(), erased.sizes.data(), erased.texts.size());
  return checked(
      CEPH(rados_write_op_operate)(write.get(), to.pool(), text_of(request.at("object")).c_str(), nullptr, 0));
}

json remove_object(connection& to, const json& request) {
  return checked(CEPH(rados_remove)(to.pool(), text_of(request.at("object")).c_str()));
}

// The names of the first {"most"} objects of the pool, in all namespaces. Ceph also lists a removed object until
// it has trimmed its deleted snapshots; those are left out.
json list_objects(connection& to, const json& request) {
  rados_list_ctx_t listing = nullptr;
  CEPH(rados_ioctx_set_namespace)(to.pool(), LIBRADOS_ALL_NSPACES);
  int result = CEPH(rados_nobjects_list_open)(to.pool(), &listing);
  CEPH(rados_ioctx_set_namespace)(to.pool(), "");
  checked(result);
  operation_ptr owned{listing, CEPH(rados_nobjects_list_close)};
  auto out = json::array();
  while (out.size() < request.at("most").get<size_t>()) {
    const char *name = nullptr, *space = nullptr;
    result = CEPH(rados_nobjects_list_next)(listing, &name, nullptr, &space);
    if (result == -ENOENT) break;
    checked(result);
    if (*space != '\0' || CEPH(rados_stat)(to.pool(), name, nullptr, nullptr) != -ENOENT) out.push_back(name);
  }
  return out;
}

constexpr call_row rados_calls[] = {
    {"command", command},         {"get_keys", get_keys},           {"scan_keys", scan_keys},
    {"change_keys", change_keys}, {"remove_object", remove_object}, {"list_objects", list_objects},
};

} // namespace

json run_command(connection& to, json command) {
  command["format"] = "json";
  auto text = dump_json(command);
  const char* words = text.c_str();
  char *output = nullptr, *status = nullptr;
  size_t output_size = 0, status_size = 0;
  int result =
      CEPH(rados_mon_command)(to.cluster(), &words, 1, nullptr, 0, &output, &output_size, &status, &status_size);
  std::string printed{output ? output : "", output_size}, said{status ? status : "", status_size};
  CEPH(rados_buffer_free)(output);
  CEPH(rados_buffer_free)(status);
  if (result < 0) throw failure{-result, said};
  checked(CEPH(rados_wait_for_latest_osdmap)(to.cluster()));
  auto parsed = try_parse_json(printed);
  return parsed.is_discarded() ? json::object() : parsed;
}

const call_row* find_rados_call(std::string_view name) {
  auto* row = std::ranges::find(rados_calls, name, &call_row::name);
  return row == std::end(rados_calls) ? nullptr : row;
}

} // namespace troupe::ceph

#include "backends/storage/cephobject/cephobject_driver.hpp"

#include "backends/storage/cephobject/s3_request.hpp"
#include "backends/storage/pool_config.hpp"
#include "backends/storage/run_program.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <nlohmann/json.hpp>
#include <set>
#include <sys/mman.h>

namespace troupe {
namespace {

using user_json = nlohmann::json;

bool is_gateway_url(std::string_view url) {
  auto rest = url.substr(url.starts_with("https://") ? 8 : url.starts_with("http://") ? 7 : url.size());
  return !rest.empty() && rest[0] != '/' && !has_control_characters(rest) && rest.find_first_of(" ?#@") == rest.npos;
}

bool is_bucket_prefix(std::string_view prefix) {
  return prefix.size() < 60 && !prefix.starts_with('-') && !prefix.starts_with('.') &&
         prefix.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789.-") == prefix.npos;
}

outcome<config_map> require_endpoint(config_map config) {
  if (!get(config, "cephobject.radosgw.endpoint").empty()) return config;
  return fail(fault::invalid, "A cephobject pool needs cephobject.radosgw.endpoint");
}

// The user's display name says which record it belongs to.
std::string display_name_of(const bucket_id& id) { return "Troupe bucket " + id.uuid; }

tl::unexpected<error> name_is_taken(const bucket_id& id) {
  return fail(fault::already_exists, "The gateway already has a bucket or a user named " + id.name);
}

/// The fields of a user that `with_settings` sets, in a form that can be compared.
user_json settings_in(const user_json& user) {
  std::set<user_json> keys, subusers;
  for (auto& key : user.value("keys", user_json::array()))
    keys.insert(user_json::array({key.value("user", ""), key.value("access_key", ""), key.value("secret_key", "")}));
  for (auto& each : user.value("subusers", user_json::array()))
    subusers.insert(user_json::array({each.value("id", ""), each.value("permissions", "")}));
  bool has_quota = user.value("/bucket_quota/enabled"_json_pointer, false);
  return user_json::array({keys, subusers, user.value("max_buckets", 0),
                           has_quota ? user.value("/bucket_quota/max_size"_json_pointer, int64_t{0}) : 0});
}

// The user itself keeps no key, and may create no further bucket.
user_json with_settings(user_json user, const bucket_id& id, const bucket_settings& wanted) {
  user["keys"] = user["subusers"] = user_json::array();
  for (auto& [name, key] : wanted.keys) {
    auto subuser = id.name + ':' + name;
    user["subusers"].push_back({{"id", subuser}, {"permissions", key.may_write ? "full-control" : "read"}});
    user["keys"].push_back({{"user", subuser}, {"access_key", key.access_key}, {"secret_key", key.secret_key}});
  }
  user["max_buckets"] = -1;
  user["bucket_quota"].update(
      {{"enabled", wanted.size > 0}, {"max_size", wanted.size > 0 ? static_cast<int64_t>(wanted.size) : -1}});
  return user;
}

} // namespace

constexpr value_form gateway_url{"string", "an http or https URL without a query", is_gateway_url};
constexpr value_form bucket_prefix{"string", "lower-case letters, digits, '.' and '-', starting with a letter or digit",
                                   is_bucket_prefix};
constexpr value_form certificate_path{"string", "an absolute path",
                                      [](std::string_view path) { return path.starts_with('/'); }};

std::string cephobject_version() { return ceph_release_of("radosgw-admin"); }

std::string cephobject_driver::setting(std::string_view key) const {
  std::lock_guard lock{settings_};
  return std::string{value_or_default(cephobject_keys, config_, key)};
}

outcome<std::string> cephobject_driver::certificate() const {
  auto file = setting("cephobject.radosgw.endpoint_cert_file");
  auto read = file.empty() ? std::string{} : read_whole_file(file);
  return read ? read : fail(fault::invalid, "cephobject.radosgw.endpoint_cert_file: " + read.error().message);
}

outcome<config_map> cephobject_driver::complete(config_map config) {
  TRY(check_pool_config(cephobject_traits.name, config));
  if (!is_installed("radosgw-admin"))
    return fail(fault::unsupported, "The storage driver cephobject needs the program radosgw-admin of Ceph");
  for (auto* key : {"cephobject.cluster_name", "cephobject.user.name"})
    config.insert_or_assign(key, std::string{value_or_default(cephobject_keys, config, key)});
  return require_endpoint(std::move(config));
}

outcome<config_map> cephobject_driver::judge_change(const config_map& now, config_map wanted) const {
  return check_pool_change(cephobject_traits.name, now, std::move(wanted)).and_then(require_endpoint);
}

outcome<void> cephobject_driver::adapt(const config_map& config) {
  std::lock_guard lock{settings_};
  config_ = config;
  return {};
}

// Only validates that both ways to the gateway work.
outcome<void> cephobject_driver::create() {
  TRY(send_to_s3({.method = "GET", .url = setting("cephobject.radosgw.endpoint"), .certificate = TRY(certificate())}));
  return administer({"user", "list", "--max-entries", "1"}).map([](auto&&) {});
}

// Keys go through `input`, because other users of the host can read a command line.
outcome<std::string> cephobject_driver::administer(std::vector<std::string> words, const std::string& input,
                                                   std::chrono::seconds deadline) const {
  unique_fd file{memfd_create("radosgw-admin", MFD_CLOEXEC)};
  if (!file) return fail_errno(errno, "Cannot run radosgw-admin");
  TRY(write_all(file.get(), input, "the input of radosgw-admin", 0));
  words.insert(words.begin(), {"radosgw-admin", "--cluster", setting("cephobject.cluster_name"), "--id",
                               setting("cephobject.user.name"), "--client-mount-timeout=10"});
  return run_program(std::move(words), {file.get(), deadline});
}

// With the version that the gateway keeps around the user's "data". Null: there is no such user.
outcome<user_json> cephobject_driver::read_user(const std::string& name) const {
  auto printed = administer({"metadata", "get", "user:" + name});
  if (!printed && printed.error().message.find("can't get key: (2)") != std::string::npos) return user_json{};
  auto parsed = try_parse_json(TRY(std::move(printed)));
  if (parsed.is_object() && parsed["data"].is_object()) return parsed;
  return fail(fault::backend_failed, "The output of radosgw-admin cannot be parsed");
}

outcome<user_json> cephobject_driver::read_owner(const bucket_id& id) const {
  auto user = TRY(read_user(id.name));
  if (!user.is_null() && user["data"].value("display_name", "") == display_name_of(id)) return user;
  return fail(fault::not_found, "The gateway does not have the bucket " + id.name);
}

// Only the S3 API creates buckets. `user create` refuses a user that exists with another display name.
outcome<void> cephobject_driver::create_bucket(const bucket_id& id) {
  std::lock_guard lock{lock_of(id)};
  if (auto before = TRY(read_user(id.name));
      !before.is_null() && before["data"].value("display_name", "") != display_name_of(id))
    return name_is_taken(id);
  auto printed = TRY(
      administer({"user", "create", "--uid", id.name, "--display-name", display_name_of(id), "--max-buckets", "1"}));
  auto user = try_parse_json(printed);
  auto key = user.is_object() ? user.value("/keys/0"_json_pointer, user_json::object()) : user_json::object();
  auto url = std::string{trimmed(setting("cephobject.radosgw.endpoint"), "/")} + '/' + id.name;
  auto answer =
      TRY(send_to_s3({"PUT", url, key.value("access_key", ""), key.value("secret_key", ""), TRY(certificate())}));
  if (answer.status == 200) return {};
  if (answer.status == 409) return name_is_taken(id);
  return fail(answer.code == "InvalidBucketName" ? fault::invalid : fault::backend_failed,
              "The gateway refuses the bucket " + id.name + " with the status " + std::to_string(answer.status) + ' ' +
                  answer.code);
}

outcome<bool> cephobject_driver::configure_bucket(const bucket_id& id,
                                                  const std::function<outcome<bucket_settings>()>& wanted) {
  std::lock_guard lock{lock_of(id)};
  auto user = TRY(read_owner(id));
  auto changed = with_settings(user["data"], id, TRY(wanted()));
  if (settings_in(changed) == settings_in(user["data"])) return false;
  user["data"] = std::move(changed);
  auto written = administer({"metadata", "put", "user:" + id.name}, dump_json(user));
  if (!written && written.error().message.find("(17)") != std::string::npos)
    return fail(fault::already_exists, "The access key is already in use");
  return written.map([](auto&&) { return true; });
}

outcome<void> cephobject_driver::destroy_bucket(const bucket_id& id) {
  std::lock_guard lock{lock_of(id)};
  if (auto owner = read_owner(id); !owner)
    return owner.error().code == fault::not_found ? outcome<void>{} : tl::unexpected{owner.error()};
  return administer({"user", "rm", "--uid", id.name, "--purge-data"}, {}, std::chrono::hours{24}).map([](auto&&) {});
}

} // namespace troupe

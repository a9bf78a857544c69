#include "backends/storage/ceph/ceph_calls.hpp"

#include "backends/storage/ceph/ceph_driver.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <cerrno>
#include <cstring>
#include <filesystem>

namespace troupe {
namespace {

// A new worker loads librbd and connects first. On a busy host, that must not count as the cluster's silence.
constexpr worker_program ceph_program{"troupe-ceph", "Ceph does not answer; see ceph status", std::chrono::seconds{20}};

constexpr std::pair<int, fault> ceph_faults[] = {
    {ENOENT, fault::not_found},  {EEXIST, fault::already_exists},  {EBUSY, fault::in_use},
    {ENXIO, fault::wrong_state}, {ECANCELED, fault::precondition}, {EPERM, fault::forbidden},
};

int errno_in(const nlohmann::json& answer) { return answer.is_object() ? answer.value("errno", EIO) : EIO; }

// ESHUTDOWN: the worker is blocklisted. A pool that was deleted and created again has another number.
bool has_lost_connection(const nlohmann::json& answer) {
  int number = errno_in(answer);
  return number == ENOTCONN || number == ETIMEDOUT || number == ESHUTDOWN || number == ENXIO;
}

// Ceph sets these flags for a pool at its quota, and for one that has a full or nearly full OSD among its own.
bool is_flagged_full(const nlohmann::json& pools, const std::string& osd_pool) {
  for (const auto& pool : pools) {
    if (pool.value("pool_name", "") != osd_pool) continue;
    for (const auto& flag : words_of(pool.value("flags_names", "")))
      if (flag == "full" || flag == "backfillfull" || flag == "nearfull") return true;
  }
  return false;
}

} // namespace

ceph_calls::ceph_calls(pool_place place, const config_map& config)
    : place_{std::move(place)}, workers_{ceph_program, has_lost_connection}, config_{config} {}

void ceph_calls::configure(const config_map& config) {
  auto before = site();
  {
    std::lock_guard lock{mutex_};
    config_ = config;
  }
  if (site() != before) disconnect();
}

std::string ceph_calls::setting(std::string_view key) const {
  std::lock_guard lock{mutex_};
  return std::string{value_or_default(ceph_keys, config_, key)};
}

ceph_site ceph_calls::site() const {
  return {setting("ceph.cluster_name"), setting("ceph.user.name"), setting("ceph.osd.pool_name")};
}

config_map ceph_calls::config_for(const ceph_site& site) {
  return {{"ceph.cluster_name", site.cluster}, {"ceph.user.name", site.user}, {"ceph.osd.pool_name", site.pool}};
}

nlohmann::json ceph_calls::addressed(const char* call, nlohmann::json request) const {
  auto [cluster, user, pool] = site();
  request["call"] = call;
  request["site"] = {{"cluster", cluster}, {"user", user}, {"pool", pool}};
  return request;
}

outcome<nlohmann::json> ceph_calls::call_worker(const char* call, nlohmann::json request, const std::string& what,
                                                int lock, std::chrono::seconds deadline) {
  // A worker reads the monitors' addresses only when it connects.
  std::error_code missing;
  auto written = std::filesystem::last_write_time("/etc/ceph/" + site().cluster + ".conf", missing);
  if (auto stamp = written.time_since_epoch().count(); config_stamp_.exchange(stamp) != stamp) disconnect();
  return value_in(workers_.call(addressed(call, std::move(request)), lock, deadline), what);
}

outcome<nlohmann::json> ceph_calls::value_in(outcome<nlohmann::json> answer, const std::string& what) {
  if (!answer || has_lost_connection(*answer)) was_interrupted_ = true;
  if (!answer) return fail(fault::backend_failed, what + ": " + answer.error().message);
  int number = errno_in(*answer);
  if (number == 0) return std::move((*answer)["value"]);
  auto detail = answer->is_object() ? answer->value("detail", "") : "";
  if (detail.empty()) detail = number == ETIMEDOUT ? ceph_program.silence : std::strerror(number);
  auto* known = std::ranges::find(ceph_faults, number, &std::pair<int, fault>::first);
  return fail(known == std::end(ceph_faults) ? fault::backend_failed : known->second, what + ": " + detail);
}

outcome<nlohmann::json> ceph_calls::ask(const char* call, nlohmann::json request, const std::string& what,
                                        std::chrono::seconds deadline) {
  return call_worker(call, std::move(request), what, -1, deadline);
}

outcome<nlohmann::json> ceph_calls::change(const char* call, nlohmann::json request, const std::string& what,
                                           std::chrono::seconds deadline) {
  auto lock = TRY(lock_for_change(place_));
  return call_worker(call, std::move(request), what, lock.get(), deadline);
}

outcome<std::unique_ptr<storage_worker>> ceph_calls::start(const char* call, nlohmann::json request, int stream) {
  auto worker = TRY(storage_worker::start(ceph_program));
  auto lock = TRY(lock_for_change(place_));
  TRY(worker->send(addressed(call, std::move(request)), lock.get(), stream));
  return worker;
}

outcome<nlohmann::json> ceph_calls::finish(storage_worker& worker, const std::string& what) {
  return value_in(worker.receive(std::chrono::minutes{30}), what);
}

outcome<nlohmann::json> ceph_calls::command(nlohmann::json words, const std::string& what) {
  return change("command", {{"command", std::move(words)}}, what);
}

outcome<nlohmann::json> ceph_calls::query(nlohmann::json words, const std::string& what) {
  return ask("command", {{"command", std::move(words)}}, what, ceph_check_deadline);
}

outcome<void> ceph_calls::create_osd_pool(const std::string& name, std::string_view groups,
                                          const std::string& replicas) {
  auto what = "Cannot create the OSD pool " + name;
  TRY(command({{"prefix", "osd pool create"}, {"pool", name}, {"pg_num", parse_number<int>(groups).value_or(0)}},
              what));
  if (replicas.empty()) return {};
  return command({{"prefix", "osd pool set"},
                  {"pool", name},
                  {"var", "size"},
                  {"val", replicas},
                  {"yes_i_really_mean_it", true}},
                 what)
      .map([](auto&&) {});
}

pool_space parse_pool_space(const nlohmann::json& stats) {
  // Ceph sums up differences. After OSDs were replaced, the sum of an empty pool can be slightly below zero.
  auto used = static_cast<uint64_t>(std::max<int64_t>(stats.value("stored", int64_t{0}), 0));
  return {used, used + stats.value("max_avail", uint64_t{0})};
}

outcome<pool_space> ceph_calls::reported_space_of(const std::string& osd_pool) {
  auto report = TRY(query({{"prefix", "df"}}, "Cannot get the usage of Ceph"));
  for (auto& pool : report.value("pools", nlohmann::json::array()))
    if (pool.value("name", "") == osd_pool) return parse_pool_space(pool.value("stats", nlohmann::json::object()));
  return fail(fault::backend_failed, "Ceph has no statistics of the OSD pool " + osd_pool + " yet; see ceph df");
}

outcome<pool_space> ceph_calls::space_of(const std::string& osd_pool) {
  const auto space = TRY(reported_space_of(osd_pool));
  if (space.used == 0 || space.used < space.total) return space;
  const auto pools = TRY(query({{"prefix", "osd pool ls"}, {"detail", "detail"}}, "Cannot list the OSD pools"));
  if (is_flagged_full(pools, osd_pool)) return space;
  return fail(fault::backend_failed,
              "Ceph reports no capacity for the OSD pool " + osd_pool + "; its OSDs may be out, see ceph osd df");
}

outcome<config_map> ceph_calls::values_of(const std::vector<std::string>& keys, const char* object) {
  return TRY(ask("get_keys", {{"object", object}, {"keys", keys}}, "Cannot read the pool's catalog")).get<config_map>();
}

outcome<std::string> ceph_calls::value_of(const std::string& key, const char* object) {
  return TRY(values_of({key}, object))[key];
}

outcome<config_map> ceph_calls::scan(const std::string& prefix, const char* object) {
  return TRY(ask("scan_keys", {{"object", object}, {"prefix", prefix}}, "Cannot read the pool's catalog"))
      .get<config_map>();
}

outcome<void> ceph_calls::set(const config_map& keys, const config_map& expected, const char* object) {
  auto done = change("change_keys", {{"object", object}, {"expect", expected}, {"set", keys}},
                     "Cannot write the pool's catalog");
  if (!done && done.error().code == fault::precondition) return taken_over();
  return done.map([](auto&&) {});
}

outcome<void> unless_missing(const outcome<nlohmann::json>& answer) {
  return answer || answer.error().code == fault::not_found ? outcome<void>{} : tl::unexpected{answer.error()};
}

} // namespace troupe

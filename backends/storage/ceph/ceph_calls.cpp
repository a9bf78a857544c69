#include "backends/storage/ceph/ceph_calls.hpp"

#include "backends/storage/ceph/ceph_driver.hpp"
#include "messages/try.hpp"

#include <cerrno>
#include <cstring>

namespace troupe {
namespace {

constexpr worker_program ceph_program{"troupe-ceph", "Ceph does not answer; see ceph status"};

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

outcome<nlohmann::json> ceph_calls::call_worker(const char* call, nlohmann::json request, const std::string& what,
                                                int lock, std::chrono::seconds deadline) {
  auto [cluster, user, pool] = site();
  request["call"] = call;
  request["site"] = {{"cluster", cluster}, {"user", user}, {"pool", pool}};
  auto answer = workers_.call(request, lock, deadline);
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

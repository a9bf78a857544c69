#include "actors/instances/stop_grace.hpp"

#include "actors/config/application.hpp"
#include "actors/records/project_homes.hpp"
#include "messages/config_key.hpp"
#include "messages/far_time.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

constexpr int64_t system_grace_s = 30, application_grace_s = 10;

std::optional<std::chrono::nanoseconds> time_limit(int64_t seconds) {
  if (seconds < 0) return std::nullopt;
  return bounded_wait(seconds);
}

} // namespace

std::optional<std::chrono::nanoseconds> grace_period(const config_map& config) {
  if (!is_application(config))
    return time_limit(parse_number<int64_t>(get(config, "boot.host_shutdown_timeout")).value_or(system_grace_s));
  const auto with_defaults = with_image_defaults(config);
  return time_limit(parse_number<int64_t>(get(with_defaults, "oci.stop_timeout")).value_or(application_grace_s));
}

int64_t shutdown_timeout_s(const config_map& config, bool is_restricted) {
  if (const auto chosen = parse_number<int64_t>(get(config, "boot.host_shutdown_timeout"))) return *chosen;
  const auto grace = grace_period(config);
  if (!grace) return is_restricted ? system_grace_s : -1;
  const auto seconds = std::chrono::floor<std::chrono::seconds>(*grace).count();
  return is_restricted ? std::min(seconds, system_grace_s) : seconds;
}

bool is_in_restricted_project(const snapshot& records, const std::string& key) {
  return is_true(get(project_config(records, instance_with_key(key).project), "restricted"));
}

stop_deadline deadline_of(const stop_options& options, const config_map& config) {
  const auto timeout = time_limit(options.timeout_s);
  const auto grace = grace_period(config);
  // The kernel drops a signal for which process 1 has no handler, so a late application is always killed.
  if (is_application(config) && (!timeout || (grace && *grace < *timeout))) return {grace, true};
  if (options.kill_on_timeout) return {timeout ? timeout : grace, true};
  return {timeout, false};
}

} // namespace troupe

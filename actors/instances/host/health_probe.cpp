#include "actors/instances/host/health_probe.hpp"

#include "actors/config/application.hpp"
#include "actors/config/config_keys.hpp"
#include "actors/config/health_probes.hpp"
#include "backends/instance/application/launch_paths.hpp"
#include "messages/try.hpp"
#include "runtime/base/shell_words.hpp"
#include "runtime/base/text.hpp"

#include <csignal>
#include <fcntl.h>
#include <poll.h>

namespace troupe {
namespace {

using namespace std::chrono_literals;

constexpr const char* probe_keys[] = {"health.tcp", "health.http", "health.command", "health.exec"};
// A signal reaches only the command itself, and the children of late probes would pile up.
constexpr const char* killable_probe = R"(trap 'kill -9 -$$' TERM; "$0" "$@" & wait $!)";

// An application's probe runs as its user, and in its working directory.
outcome<exec_plan> probe_command(const config_map& settings, const std::string& key) {
  auto script = settings.at(key);
  std::erase(script, '\r');
  std::vector<std::string> words{"/bin/sh", "-c", script};
  if (key == "health.exec") words = TRY(shell_split(script));
  exec_plan plan{{"/bin/sh", "-c", killable_probe}, environment_in(settings)};
  plan.environment.emplace(
      "PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin:/snap/bin:/run/current-system/sw/bin");
  if (is_application(settings))
    plan.command = {launch::program_path, settings.at("oci.user"), std::string{get(settings, "oci.groups")},
                    settings.at("oci.cwd")};
  else
    plan.environment.emplace("HOME", "/root");
  plan.command.insert(plan.command.end(), words.begin(), words.end());
  return plan;
}

// Its output is dropped, because everybody who may view the instance sees the result.
outcome<void> run_command_probe(instance_driver& driver, const live_instance& guest, const config_map& settings,
                                const std::string& key) {
  auto plan = TRY(probe_command(settings, key));
  for (auto& stream : plan.stdio) stream.reset(::open("/dev/null", O_RDWR | O_CLOEXEC));
  auto session = TRY(driver.exec(guest.key, guest.leader, std::move(plan)));
  pollfd ended{session->done_fd(), POLLIN, 0};
  if (::poll(&ended, 1, static_cast<int>(probe_setting(settings, "health.timeout")) * 1000) <= 0) {
    if (session->signal(SIGTERM)) ::poll(&ended, 1, 2000);
    return fail(fault::timed_out, "It did not end in time");
  }
  auto status = TRY(session->result());
  return status == 0 ? outcome<void>{} : fail(fault::backend_failed, "Exit status " + std::to_string(status));
}

outcome<void> run_health_probe(instance_driver& driver, const live_instance& guest, const config_map& settings,
                               const std::string& key) {
  if (key == "health.command" || key == "health.exec") return run_command_probe(driver, guest, settings, key);
  auto probe = TRY(key == "health.tcp" ? parse_tcp_probe(settings.at(key)) : parse_http_probe(settings.at(key)));
  probe.seconds = probe_setting(settings, "health.timeout");
  auto reply = driver.probe(guest.key, guest.leader, probe);
  bool means_localhost = settings.at(key).find(probe.address) == std::string::npos;
  if (!reply && reply.error().code != fault::timed_out && means_localhost) {
    probe.address = "::1";
    if (auto other = driver.probe(guest.key, guest.leader, probe)) reply = other;
  }
  auto answer = TRY(reply);
  return key == "health.tcp" ? outcome<void>{} : check_http_reply(answer);
}

} // namespace

config_map probe_settings_of(const config_map& config) {
  auto settings = with_image_defaults(config);
  std::erase_if(settings, [](const auto& one) {
    return one.second.empty() || !matches_key("health. environment. oci. image.type image.oci.environment", one.first);
  });
  return settings;
}

bool has_probe(const config_map& settings) {
  return std::ranges::any_of(probe_keys, [&](const char* key) { return settings.contains(key); });
}

bool have_same_probes(const config_map& one, const config_map& other) {
  return std::ranges::all_of(probe_keys, [&](const char* key) { return get(one, key) == get(other, key); });
}

unsigned probe_setting(const config_map& settings, const std::string& key) {
  const auto* row = find_instance_key(key);
  auto value = get(settings, key); // an image's value has not been validated
  return parse_number<unsigned>(is_well_formed(*row->form, value) ? value : "")
      .value_or(*parse_number<unsigned>(row->fallback));
}

// The first probes come every second. An image expects all its retries at its own interval before it is unhealthy.
std::chrono::seconds start_period_of(const config_map& settings) {
  const unsigned retries = is_application(settings) ? probe_setting(settings, "health.retries") : 0;
  return 1s * (probe_setting(settings, "health.start_period") +
               retries * (std::max(probe_setting(settings, "health.interval"), 1U) - 1));
}

outcome<void> run_health_probes(instance_driver& driver, const live_instance& guest, const config_map& settings) {
  for (const std::string key : probe_keys)
    if (auto passed = settings.contains(key) ? run_health_probe(driver, guest, settings, key) : outcome<void>{};
        !passed)
      return fail(passed.error().code, key + ": " + passed.error().message);
  return {};
}

} // namespace troupe

#include "cli/compose/conversion.hpp"
#include "messages/config_key.hpp"

#include <cmath>

namespace troupe::compose {
namespace {

std::string ulimit_value(const section& given) {
  auto value = given.number();
  if (!value) given.invalid("it needs a number");
  return value.value_or(-1) < 0 ? "unlimited" : std::to_string(value.value_or(0));
}

void convert_ulimit(service_draft& service, const section& limit) {
  if (!has_word("as core cpu data fsize locks memlock nice nofile nproc rtprio sigpending", limit.key()))
    return limit.refuse("there is no key limits.kernel." + limit.key());
  service.set("limits.kernel." + limit.key(), limit.peek().is_object()
                                                  ? ulimit_value(limit["soft"]) + ':' + ulimit_value(limit["hard"])
                                                  : ulimit_value(limit));
}

} // namespace

void convert_limits(service_draft& service) {
  const auto& keys = service.keys;
  auto deployed = keys["deploy"]["resources"]["limits"];
  if (auto bytes = deployed["memory"].bytes().value_or(keys["mem_limit"].bytes().value_or(0)); bytes > 0)
    service.set("limits.memory", size_value(bytes));
  if (auto cpus = deployed["cpus"].decimal().value_or(keys["cpus"].decimal().value_or(0)); cpus > 0)
    service.set("limits.cpu.allowance", std::to_string(std::max(1L, std::lround(cpus * 100))) + "ms/100ms");
  if (auto count = deployed["pids"].number().value_or(keys["pids_limit"].number().value_or(0)); count > 0)
    service.set("limits.processes", std::to_string(count));
  if (auto set = keys["cpuset"].text(); !set.empty()) // a single number would be a count
    service.set("limits.cpu", set.find_first_of(",-") == set.npos ? set + '-' + set : set);
  for (const auto& one : keys["ulimits"].members()) convert_ulimit(service, one);
  for (const auto& one : keys["sysctls"].members()) service.set("linux.sysctl." + one.key(), one.text());
}

std::string size_value(int64_t bytes) {
  constexpr int64_t mebibyte = 1 << 20;
  return bytes % mebibyte == 0 ? std::to_string(bytes / mebibyte) + "MiB" : std::to_string(bytes);
}

} // namespace troupe::compose

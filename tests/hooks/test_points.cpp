#include "runtime/test_points.hpp"

#include "runtime/log.hpp"

#include "messages/config_key.hpp"
#include "runtime/base/text.hpp"
#include "tests/hooks/armed_points.hpp"

#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <map>
#include <mutex>
#include <random>
#include <thread>
#include <unistd.h>

namespace troupe {
namespace {

using effects_by_point = std::map<std::string, std::string>;

outcome<effects_by_point> parse_points(std::string_view list) {
  effects_by_point out;
  for (auto entry : split_nonempty(list, ',')) {
    auto equals = entry.find('=');
    if (equals == entry.npos || !has_word("kill fail stop", entry.substr(equals + 1)))
      return fail(fault::invalid, "TROUPE_FAULTS must be a list of POINT=kill, POINT=stop or POINT=fail");
    out[std::string{entry.substr(0, equals)}] = entry.substr(equals + 1);
  }
  return out;
}

std::mutex armed_lock;

effects_by_point& armed() {
  static auto all = [] {
    const char* list = std::getenv("TROUPE_FAULTS");
    auto parsed = parse_points(list ? list : "");
    if (parsed) return *parsed;
    std::fprintf(stderr, "%s\n", parsed.error().message.c_str());
    _exit(2);
  }();
  return all;
}

} // namespace

outcome<void> arm_fault_points(std::string_view list) {
  std::lock_guard held{armed_lock};
  return parse_points(list).map([](const effects_by_point& wanted) { armed() = wanted; });
}

bool has_fault_points() {
  static const bool is_on = std::getenv("TROUPE_FAULTS") != nullptr;
  return is_on;
}

bool fails_at_point(const std::string& point) {
  std::lock_guard held{armed_lock};
  auto at = armed().find(point);
  if (at == armed().end()) return false;
  if (at->second == "fail") return true;
  int signal = at->second == "kill" ? SIGKILL : SIGSTOP;
  armed().erase(at);
  ::kill(getpid(), signal);
  return false;
}

void jitter(unsigned one_in, std::chrono::microseconds longest) {
  static const bool is_on = [] {
    const bool is_asked = std::getenv("TROUPE_JITTER") != nullptr;
    if (is_asked) log().warn("Random delays are on");
    return is_asked;
  }();
  if (!is_on) return;
  thread_local std::minstd_rand random{std::random_device{}()};
  if (random() % one_in == 0) std::this_thread::sleep_for(longest * std::uniform_real_distribution{}(random));
}

} // namespace troupe

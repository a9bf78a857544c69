#include "runtime/fault_points.hpp"

#include <csignal>
#include <cstdlib>
#include <unistd.h>

namespace troupe {

outcome<std::unique_ptr<fault_points>> fault_points::from_environment() {
  auto* list = std::getenv("TROUPE_FAULTS");
  if (!list) return nullptr;
  auto made = std::make_unique<fault_points>();
  if (auto done = made->arm(list); !done) return tl::unexpected{done.error()};
  return made;
}

outcome<void> fault_points::arm(std::string_view list) {
  std::map<std::string, effect, std::less<>> wanted;
  while (!list.empty()) {
    auto entry = list.substr(0, list.find(','));
    list.remove_prefix(std::min(entry.size() + 1, list.size()));
    auto equals = entry.find('=');
    auto what = equals == entry.npos ? std::string_view{} : entry.substr(equals + 1);
    static const std::map<std::string_view, effect> effects{
        {"kill", effect::kill}, {"fail", effect::fail}, {"stop", effect::stop}};
    if (!effects.contains(what))
      return fail(fault::invalid, "TROUPE_FAULTS must be a list of POINT=kill, POINT=stop or POINT=fail");
    wanted[std::string{entry.substr(0, equals)}] = effects.at(what);
  }
  std::lock_guard lock{guard_};
  armed_ = std::move(wanted);
  return {};
}

fault_points::effect fault_points::reach(const std::string& point) {
  std::lock_guard lock{guard_};
  auto at = armed_.find(point);
  if (at == armed_.end()) return effect::none;
  if (at->second == effect::kill) ::kill(getpid(), SIGKILL);
  if (at->second != effect::stop) return at->second;
  armed_.erase(at);
  ::kill(getpid(), SIGSTOP);
  return effect::none;
}

} // namespace troupe

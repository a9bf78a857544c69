#include "cli/base/command.hpp"

#include <charconv>

namespace troupe {

const std::string& invocation::text(std::string_view name) const {
  static const std::string none;
  auto at = values.find(name);
  return at == values.end() ? none : at->second;
}

const std::vector<std::string>& invocation::all(std::string_view name) const {
  static const std::vector<std::string> none;
  auto at = lists.find(name);
  return at == lists.end() ? none : at->second;
}

outcome<long> invocation::number(std::string_view name, long fallback) const {
  const auto& typed = text(name);
  if (typed.empty()) return fallback;
  long value = 0;
  auto [end, problem] = std::from_chars(typed.data(), typed.data() + typed.size(), value);
  if (problem != std::errc{} || end != typed.data() + typed.size())
    return misuse(std::string{name} + " must be a whole number, not \"" + typed + "\"");
  return value;
}

tl::unexpected<error> invocation::misuse(std::string why) const {
  exit_code = 2;
  return fail(fault::invalid, std::move(why));
}

} // namespace troupe

#pragma once

#include "messages/error.hpp"

#include <functional>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

namespace troupe {

/// The filters of `list`, as `lxc list` reads them. An instance must match all of them. A filter is one of:
/// - the start of a name, or a regular expression for it;
/// - KEY=VALUE of a field such as status or type, or of ipv4 or ipv6 (an address or a subnet), with commas between
///   alternatives;
/// - KEY=VALUE of the expanded configuration, where the key may be abbreviated and the value be a regular expression.
class instance_filter {
public:
  using test = std::function<bool(const nlohmann::json& instance)>;

  static outcome<instance_filter> parse(const std::vector<std::string>& words);

  bool matches(const nlohmann::json& instance) const;
  /// Whether the instances must be read with their state.
  bool needs_state() const { return needs_state_; }

private:
  std::vector<test> tests_;
  bool needs_state_ = false;
};

} // namespace troupe

#pragma once

#include "messages/error.hpp"

#include <functional>
#include <map>
#include <mutex>
#include <string>
#include <vector>

namespace troupe {

/// Compiles AppArmor profiles that differ only in their names once, because a compilation takes several times as long
/// as the rest of a container's start. Names of equal length share a compilation, so the replacement moves no byte of
/// the kernel's format. Thread-safe.
class compiled_profiles {
public:
  /// `options`: further ones of apparmor_parser.
  explicit compiled_profiles(std::vector<std::string> options = {}) : options_{std::move(options)} {}

  /// The profile as the kernel takes it. `text_for` must use its argument only as the profile's name, and return one of
  /// a few texts, since they are kept.
  outcome<std::string> get(const std::string& name, const std::function<std::string(const std::string&)>& text_for);

private:
  outcome<std::string> compile(const std::string& text) const;

  const std::vector<std::string> options_;
  std::mutex lock_;
  std::map<std::string, std::string> by_text_;
};

} // namespace troupe

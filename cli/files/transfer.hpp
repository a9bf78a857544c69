#pragma once

#include "cli/base/progress.hpp"

#include <memory>

namespace troupe {

/// Shows how far files are, on a terminal and only once it takes over a second.
class transfer {
public:
  explicit transfer(std::string subject) : subject_{std::move(subject)} {}

  void file(const std::string& name) { name_ = name; }
  void amount(uint64_t done, uint64_t total);

private:
  std::string subject_, name_, shown_;
  std::unique_ptr<progress> line_;
  std::chrono::steady_clock::time_point begin_ = std::chrono::steady_clock::now();
};

} // namespace troupe

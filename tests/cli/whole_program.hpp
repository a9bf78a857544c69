#pragma once

#include "cli/usage/command_line.hpp"

#include <iostream>
#include <sstream>
#include <string>
#include <vector>

namespace troupe::test {

struct program_end {
  int code;
  std::string out, err;
};

/// The whole program, on streams of the test's.
inline program_end run_troupe(std::vector<std::string> words) {
  std::ostringstream out, err;
  auto *before_out = std::cout.rdbuf(out.rdbuf()), *before_err = std::cerr.rdbuf(err.rdbuf());
  words.insert(words.begin(), "troupe");
  std::vector<char*> argv;
  argv.reserve(words.size() + 1);
  for (auto& word : words) argv.push_back(word.data());
  argv.push_back(nullptr);
  int code = run_command_line(static_cast<int>(words.size()), argv.data());
  std::cout.rdbuf(before_out);
  std::cerr.rdbuf(before_err);
  return {code, out.str(), err.str()};
}

} // namespace troupe::test

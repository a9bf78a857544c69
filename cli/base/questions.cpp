#include "cli/base/questions.hpp"

#include <iostream>

namespace troupe {

outcome<std::string> questions::text(const std::string& question, const std::string& fallback,
                                     const std::function<std::string(const std::string&)>& check) {
  for (;;) {
    out_ << question << (fallback.empty() ? "" : " [default=" + fallback + "]") << ": " << std::flush;
    std::string typed;
    if (!std::getline(in_, typed)) return fail(fault::invalid, "The input ended before all questions were answered");
    if (typed.empty()) typed = fallback;
    auto problem = check(typed);
    if (problem.empty()) return typed;
    out_ << "Invalid input: " << problem << '\n';
  }
}

outcome<bool> questions::yes_no(const std::string& question, bool fallback) {
  auto word = text(question + " (yes/no)", fallback ? "yes" : "no", [](const std::string& typed) {
    return typed == "yes" || typed == "y" || typed == "no" || typed == "n" ? "" : "answer yes or no";
  });
  if (!word) return tl::unexpected{word.error()};
  return (*word)[0] == 'y';
}

} // namespace troupe

#include "cli/usage/help_text.hpp"
#include "cli/usage/runs.hpp"
#include "messages/suggestion.hpp"

#include <iostream>

namespace troupe {

outcome<void> run_help(const invocation& call) {
  tree_place at;
  for (auto& word : call.words) {
    if (go_down(at, word)) continue;
    std::vector<std::string> known;
    for (auto& each : words_below(at.path)) known.push_back(each.word);
    return call.misuse("There is no command \"" + (at.path.empty() ? "" : at.path + " ") + word + "\"" +
                       suggestion(word, known));
  }
  std::cout << help_text(at);
  return {};
}

} // namespace troupe

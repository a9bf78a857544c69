#pragma once

#include "cli/base/command.hpp"

namespace troupe {

/// Commands that belong together in `troupe help`.
struct section {
  const char* title;
  std::span<const command> rows;
};
std::span<const section> sections();

/// A place in the tree that the names of all commands make: "image build" is below "image", and that below "".
struct tree_place {
  std::string path;
  const command* row = nullptr; // null: a group only
};

/// Goes down one word; "ls", "rm", "mv" and "cp" are also what they mean. Nothing if there is no such word.
bool go_down(tree_place& at, const std::string& word);

/// What may follow at a place, in the order of the table.
struct tree_word {
  std::string word, summary;
  const command* row; // null: a group
};
std::vector<tree_word> words_below(const std::string& path);

/// What a group is about; of one without a line of its own, what it can do.
std::string group_summary(const std::string& path);

} // namespace troupe

#pragma once

#include <random>
#include <string>

namespace guest {

// A tree of files with all that a copy can get wrong, and that the manual says is kept.
// The functions that change it ignore errors, as on a full disk: the explorer goes by the description alone.

/// Creates the tree at `top`, unless it is complete.
void build_tree(const std::string& top);

/// Makes a few small changes of the kinds that an incremental transfer can miss.
void edit_tree(const std::string& top, std::minstd_rand& random);

/// One line for each entry, in a fixed order: its path, a tab, and its metadata and content hash.
std::string describe_tree(const std::string& top);

} // namespace guest

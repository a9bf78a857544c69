#pragma once

#include "backends/cancel_token.hpp"
#include "messages/error.hpp"

#include <cerrno>
#include <sys/stat.h>

// The parts of `copy_tree` that concern one file. `name` is for errors.
namespace troupe {

tl::unexpected<error> copy_error(const char* name, int number = errno);

/// Fills the new regular file `to` with the content and attributes of `from`.
outcome<void> copy_regular_file(int from, const struct stat& facts, int to, const char* name, const cancel_token* stop);

/// Copies owner, mode, extended attributes and times to the open file or directory `to`.
outcome<void> copy_attributes(int from, const struct stat& facts, int to, const char* name);
/// The same for what cannot be opened: `from` is an O_PATH descriptor, and the copy is `name` in `directory`.
outcome<void> copy_attributes_in(int from, const struct stat& facts, int directory, const char* name);

} // namespace troupe

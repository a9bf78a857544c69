#pragma once

#include "messages/error.hpp"

#include <string>
#include <utility>

namespace troupe {

/// The answer to a step_undo that has succeeded, but has kept something that the caller must know of. The sentence is
/// appended to the operation's error.
inline error undone_with_remark(std::string sentence) { return {fault::in_use, std::move(sentence), "undone"}; }
inline bool is_undo_remark(const error& answer) { return answer == undone_with_remark(answer.message); }

} // namespace troupe

#pragma once

#include "actors/messaging/services.hpp"
#include "messages/envelope.hpp"

#include <optional>
#include <set>

namespace troupe {

// What is said on the websocket /1.0/figures, in both directions. Docs: metrics.md.

using instance_names = std::set<std::pair<std::string, std::string>>; // project, name

/// What a client wants to be told again and again.
struct figure_wish {
  instance_names instances;
  std::optional<std::string> metrics; // of that project; empty: of all that the caller may measure
};

/// fault::invalid, fault::too_large.
outcome<figure_wish> read_figure_wish(std::string_view text);

/// Of those that there are and that `who` may see. Blocks.
std::string states_frame(services& with, const principal& who, const instance_names& instances);
/// Blocks. fault::not_found: no such project for `who`; fault::too_large: more than a websocket takes.
outcome<std::string> metrics_frame(services& with, const principal& who, const std::string& project);
std::string beat_frame();
std::string refusal_frame(const error& why);

} // namespace troupe

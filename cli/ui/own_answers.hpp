#pragma once

#include "cli/ui/message_scanner.hpp"

#include <string>

namespace troupe {

// What the relay answers itself, head and body. The connection ends after each.

/// In words for a page of the UI, as LXD's error envelope for all else.
std::string refusal_of(const message_head& request, int status, const std::string& why);

/// A page that says `text` and goes on to the UI. A redirect would not do: when the link was clicked on another site,
/// the browser would follow it without a SameSite=Strict cookie. `cookie`: to be set; may be empty.
std::string way_to_ui(int status, const std::string& text, const std::string& cookie);

std::string redirect_to(const std::string& url);

} // namespace troupe

#pragma once

#include <optional>
#include <string>
#include <sys/types.h>

namespace troupe {

/// Whose browser may be started: under sudo the calling user's, never root's in his place. Nothing: there is no
/// display.
std::optional<uid_t> desktop_user();

/// Has xdg-open show it, as that user, and waits for nothing. `url` is public: it is on a command line. To be called
/// before any thread is made.
void open_in_browser(const std::string& url, uid_t user);

} // namespace troupe

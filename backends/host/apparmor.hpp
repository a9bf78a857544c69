#pragma once

#include "messages/error.hpp"

#include <string>
#include <string_view>

namespace troupe {

// AppArmor of this host. Names of profiles and policy namespaces hold neither ':' nor '/'.

/// Why it confines nobody here, as the end of a sentence; empty: it does. Looked up once.
std::string_view why_no_apparmor();
/// Of lines that a user adds to a profile: `invalid` where they would end it and begin another, `unsupported` where
/// they do nothing. Whether the parser takes them shows when it is loaded.
outcome<void> check_profile_lines(std::string_view lines);
/// Whether a profile can be stacked on a policy namespace, in which somebody else loads profiles of his own.
bool has_policy_spaces();

/// The major version of apparmor_parser, by which its language grows; 0: there is none.
unsigned profile_parser_version();
/// Has the kernel take the profile, in place of an older one of that name. `folder` is made, and keeps the text and
/// what apparmor_parser makes of it: the same text again costs no compiling.
outcome<void> load_profile(const std::string& folder, const std::string& text);
/// The same for one that is already compiled.
outcome<void> load_compiled_profile(const std::string& compiled);
/// Succeeds where none is. Whoever it confined would be confined by nothing from then on.
void unload_profile(const std::string& name);
outcome<void> make_policy_space(const std::string& name);
/// With every profile in it.
void remove_policy_space(const std::string& name);

} // namespace troupe

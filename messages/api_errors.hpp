#pragma once

namespace troupe {

// Programs recognize these errors by LXD's wording, so a message must keep containing its phrase.
// tests/e2e/lxd_api_test.py provokes each one, and the errors "KIND not found" and "The KIND already exists".

/// Loops that wait for a VM: the first spelling is that of LXD 5.0 and Incus, the second that of LXD 5.21.
inline constexpr const char* no_agent_error = "The virtual machine's agent is not running (VM agent isn't currently "
                                              "running; LXD VM agent is not currently running)";
/// The Cluster API provider.
inline constexpr const char* privileged_error = "Privileged containers are forbidden";
/// craft-providers, when two builds create one instance.
inline constexpr const char* being_created_error = "This instance is already being created by a \"create\" operation";

} // namespace troupe

#pragma once

// What troupe-launch finds in its container.
namespace troupe::launch {

inline constexpr const char *own_directory = "/dev/.troupe", *program_path = "/dev/.troupe/launch";
/// These two are unmounted before the application starts. The second is the root file system without its mounts.
inline constexpr const char *socket_path = "/dev/.troupe/socket", *image_path = "/dev/.troupe/image";

/// The size at which the console log is rotated.
inline constexpr long log_bytes_max = 8 << 20;

/// On the socket, this precedes the exec. Anything else is the text of an error.
inline constexpr char ready_mark = '\n';

} // namespace troupe::launch

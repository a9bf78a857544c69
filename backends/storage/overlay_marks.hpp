#pragma once

#include <string_view>

namespace troupe {

/// A file beside an unpacked image's rootfs. The image has whiteouts or attributes of overlayfs, as Docker's layers do.
/// An overlay mount would hide or follow them, so the image must be copied for each container.
inline constexpr const char* no_layer_name = "no-layer";

inline bool is_overlay_attribute(std::string_view name) noexcept { return name.starts_with("trusted.overlay."); }

} // namespace troupe

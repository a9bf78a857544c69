#pragma once

#include "messages/error.hpp"

#include <string>
#include <vector>

namespace troupe::qemu {

/// A section of raw.qemu.conf: `[device "id"]` or `[global][1]`, with its entries in order.
struct override_section {
  std::string type, id;
  size_t index = 0; // among the sections of that type without an id
  std::vector<std::pair<std::string, std::string>> entries = {};
};

/// `invalid`, with the number of the line.
outcome<std::vector<override_section>> parse_overrides(std::string_view text);

/// Changes QEMU's command line as LXD changes its configuration file. An entry sets a value, and an empty one removes
/// it. A section without entries removes what it names, and one that names nothing is added. LXD's ids stand for the
/// devices that have the same purpose here.
outcome<void> apply_overrides(std::vector<std::string>& words, const std::vector<override_section>& sections);

} // namespace troupe::qemu

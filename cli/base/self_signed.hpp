#pragma once

#include "messages/error.hpp"

#include <string>

namespace troupe {

struct certificate_wish {
  std::string common_name, organization;
  std::string usage;             // "serverAuth" or "clientAuth"
  std::string alternative_names; // "DNS:a,IP:10.0.0.5"; empty: none
};

/// Makes FOLDER/NAME.crt and its key, FOLDER/NAME.key, for ten years.
outcome<void> make_self_signed(const std::string& folder, const std::string& name, const certificate_wish& wish);

/// Of this machine.
std::string host_name();

} // namespace troupe

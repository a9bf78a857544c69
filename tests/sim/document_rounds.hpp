#pragma once

#include <string>

namespace troupe::sim {

/// Runs plans and compares them with their effects. Returns the kinds of requests that have succeeded. Needs a fiber.
std::string run_document_rounds(bool has_cluster);

} // namespace troupe::sim

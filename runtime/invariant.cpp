#include "runtime/invariant.hpp"

#include "runtime/log.hpp"

#include <atomic>
#include <filesystem>

namespace troupe {
namespace {

std::atomic<size_t> violations;

} // namespace

void check_invariant(bool holds, std::string_view statement, std::source_location where) {
  if (holds) return;
  ++violations;
  auto file = std::filesystem::path{where.file_name()}.filename().string();
  auto text = std::string{statement} + " (" + file + ':' + std::to_string(where.line()) + ')';
  log().error("{}: {}", invariant_log_prefix, text);
  log().flush();
  throw invariant_violation{text};
}

size_t violated_invariants() { return violations; }

} // namespace troupe

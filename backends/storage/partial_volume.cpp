#include "backends/storage/partial_volume.hpp"

#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

// The snapshot of a custom volume stays one for `is_snapshot_volume`.
constexpr std::string_view partial_word = "partial", partial_snapshot_word = "snapshot-partial";

bool is_hex_digest(std::string_view text) {
  return !text.empty() && text.find_first_not_of("0123456789abcdef") == text.npos;
}

} // namespace

volume_id partial_volume_id(const volume_id& received, const partial_name& name) {
  std::string word{is_snapshot_volume(received) ? partial_snapshot_word : partial_word};
  return {received.kind,
          word + '.' + name.project + '.' + name.transfer + '.' + name.state + '.' + std::to_string(name.kept_at)};
}

std::optional<partial_name> parse_partial_name(const volume_id& volume) {
  auto parts = split(volume.name, '.');
  if (parts.size() != 5 || (parts[0] != partial_word && parts[0] != partial_snapshot_word)) return std::nullopt;
  auto kept_at = parse_number<int64_t>(parts[4]);
  if (!kept_at || !is_uuid(parts[1]) || !is_hex_digest(parts[2]) || !is_hex_digest(parts[3])) return std::nullopt;
  return partial_name{std::string{parts[1]}, std::string{parts[2]}, std::string{parts[3]}, *kept_at};
}

} // namespace troupe

#include "backends/storage/lvm/device_mapper.hpp"

#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <cstring>
#include <linux/dm-ioctl.h>
#include <sys/ioctl.h>
#include <sys/sysmacros.h>

namespace troupe {
namespace {

constexpr const char* mapper_control = "/dev/mapper/control";

std::string with_doubled_dashes(std::string_view name) {
  std::string out;
  for (char c : name) out.append(c == '-' ? 2 : 1, c);
  return out;
}

// "12/34"
std::pair<uint64_t, uint64_t> parse_fraction(std::string_view text) {
  auto numbers = split(text, '/');
  if (numbers.size() != 2) return {};
  return {parse_number<uint64_t>(numbers[0]).value_or(0), parse_number<uint64_t>(numbers[1]).value_or(0)};
}

} // namespace

std::string mapped_device::node() const { return "/dev/dm-" + std::to_string(minor(number)); }

std::string mapper_name(std::string_view group, std::string_view volume) {
  return with_doubled_dashes(group) + '-' + with_doubled_dashes(volume);
}

bool has_device_mapper() { return open_path(mapper_control, O_RDWR).has_value(); }

std::optional<mapped_device> find_mapped(const std::string& name) {
  struct {
    dm_ioctl head;
    dm_target_spec target;
    char status[16 << 10];
  } call{};
  call.head.version[0] = DM_VERSION_MAJOR;
  call.head.data_size = sizeof call;
  call.head.data_start = sizeof call.head;
  call.head.flags = DM_NOFLUSH_FLAG; // else a thin pool would commit its metadata
  auto control = open_path(mapper_control, O_RDWR);
  if (name.size() >= DM_NAME_LEN || !control) return std::nullopt;
  name.copy(call.head.name, name.size());
  if (ioctl(control->get(), DM_TABLE_STATUS, &call) != 0 || (call.head.flags & DM_ACTIVE_PRESENT_FLAG) == 0)
    return std::nullopt;
  return mapped_device{call.head.dev, call.target.length * 512, call.target.target_type, call.status,
                       call.head.open_count};
}

thin_pool_status parse_thin_pool_status(std::string_view status, uint64_t bytes) {
  constexpr uint64_t metadata_block = 4096;
  auto words = split_nonempty(status, ' ');
  if (words.size() < 8) return {.has_failed = true}; // "Fail" or "Error"
  auto metadata = parse_fraction(words[1]), data = parse_fraction(words[2]);
  auto chunk = data.second > 0 ? bytes / data.second : 0;
  return {.data_used = data.first * chunk,
          .data_total = data.second * chunk,
          .metadata_used = metadata.first * metadata_block,
          .metadata_total = metadata.second * metadata_block,
          .is_read_only = words[4] == "ro",
          .is_out_of_space = words[4] == "out_of_data_space",
          .needs_check = words[7] == "needs_check"};
}

} // namespace troupe

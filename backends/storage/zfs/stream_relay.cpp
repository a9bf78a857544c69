#include "backends/storage/zfs/stream_relay.hpp"

#include "messages/try.hpp"

#include <array>
#include <cstring>

namespace troupe {
namespace {

// The format is dmu_replay_record_t of OpenZFS, in the host's byte order. Offsets are from the start of a record.
constexpr size_t record_bytes = 312, checksum_at = 280, end_checksum_at = 8;
constexpr size_t begin_flags_at = 36, begin_name_at = 56, begin_name_bytes = 256;
constexpr uint32_t clone_flag = 1;
constexpr uint64_t payload_max = 32 << 20;
enum record_type : uint32_t {
  begin_record = 0,
  object_record = 1,
  write_record = 3,
  end_record = 5,
  spill_record = 7,
  embedded_record = 8
};

template <class Number>
Number number_at(const char* record, size_t offset) {
  Number value;
  std::memcpy(&value, record + offset, sizeof value);
  return value;
}

uint64_t payload_of(const char* record) {
  auto u32 = [&](size_t at) -> uint64_t { return number_at<uint32_t>(record, at); };
  auto u64 = [&](size_t at) { return number_at<uint64_t>(record, at); };
  switch (u32(0)) {
    case begin_record:
      return u32(4);
    case object_record:
      return u32(36) != 0 ? u32(36) : (u32(28) + 7) / 8 * 8;
    case write_record:
      return record[50] != 0 ? u64(96) : u64(32); // compressed or not
    case spill_record:
      return u64(40) != 0 ? u64(40) : u64(16);
    case embedded_record:
      return (u32(52) + 7) / 8 * 8;
    default:
      return 0;
  }
}

struct fletcher4 {
  std::array<uint64_t, 4> sums{};

  void add(const char* data, size_t size) {
    auto [a, b, c, d] = sums;
    for (size_t at = 0; at + 4 <= size; at += 4) d += c += b += a += number_at<uint32_t>(data, at);
    sums = {a, b, c, d};
  }
  void store(char* into) const { std::memcpy(into, sums.data(), sizeof sums); }
};

} // namespace

outcome<void> relay_zfs_stream(std::string_view name, const std::function<outcome<void>(std::span<char>)>& read,
                               const std::function<outcome<void>(std::string_view)>& write) {
  constexpr size_t flush_bytes = 256 << 10;
  fletcher4 sum;
  std::string out;
  for (uint32_t type = begin_record; type != end_record;) {
    auto at = out.size();
    out.resize(at + record_bytes);
    char* record = &out[at];
    TRY(read({record, record_bytes}));
    type = number_at<uint32_t>(record, 0);
    auto payload = payload_of(record);
    if (payload > payload_max) return fail(fault::backend_failed, "The stream of ZFS has an unknown format");
    if (type == begin_record) {
      auto flags = number_at<uint32_t>(record, begin_flags_at) & ~clone_flag;
      std::memcpy(record + begin_flags_at, &flags, sizeof flags);
      std::memset(record + begin_name_at, 0, begin_name_bytes);
      name.copy(record + begin_name_at, begin_name_bytes - 1);
    }
    if (type == end_record) sum.store(record + end_checksum_at);
    sum.add(record, checksum_at);
    if (type != begin_record) sum.store(record + checksum_at);
    out.resize(at + record_bytes + payload);
    TRY(read({&out[at + record_bytes], payload}));
    sum.add(&out[at + checksum_at], record_bytes - checksum_at + payload);
    if (out.size() < flush_bytes && type != end_record) continue;
    TRY(write(out));
    out.clear();
  }
  return {};
}

} // namespace troupe

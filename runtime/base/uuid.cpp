#include "runtime/base/uuid.hpp"

#include "runtime/base/encoding.hpp"
#include "runtime/base/sha256.hpp"

#include <algorithm>
#include <atomic>
#include <cctype>
#include <cerrno>
#include <chrono>
#include <cstdint>
#include <stdexcept>
#include <string_view>
#include <sys/random.h>

namespace troupe {
namespace {

/// Sets the version and variant bits in the first 16 bytes, and formats them.
std::string format_uuid(std::string bytes, int version) {
  bytes[6] = static_cast<char>((bytes[6] & 0x0f) | version << 4);
  bytes[8] = static_cast<char>((bytes[8] & 0x3f) | 0x80);
  auto text = to_hex({bytes.data(), 16});
  for (size_t at : {8, 13, 18, 23}) text.insert(at, 1, '-');
  return text;
}

/// Milliseconds since 1970 and, below, 12 bits of fraction; each call gives more than the one before, whatever the
/// clock.
uint64_t next_tick() {
  using namespace std::chrono;
  static std::atomic<uint64_t> last{0};
  auto now = duration_cast<nanoseconds>(system_clock::now().time_since_epoch()).count();
  auto ms = static_cast<uint64_t>(now / 1'000'000);
  auto fraction = static_cast<uint64_t>(now % 1'000'000) * 4096 / 1'000'000;
  auto wanted = ms << 12 | fraction;
  auto seen = last.load(std::memory_order_relaxed);
  uint64_t mine = 0;
  do mine = std::max(wanted, seen + 1);
  while (!last.compare_exchange_weak(seen, mine, std::memory_order_relaxed));
  return mine;
}

} // namespace

std::string random_bytes(size_t count) {
  std::string out(count, '\0');
  for (size_t have = 0; have < count;) {
    auto got = ::getrandom(out.data() + have, count - have, 0);
    if (got < 0 && errno != EINTR) throw std::runtime_error{"The kernel provides no random bytes"};
    if (got > 0) have += static_cast<size_t>(got);
  }
  return out;
}

std::string random_hex(size_t bytes) { return to_hex(random_bytes(bytes)); }

uint32_t random_number() {
  uint32_t value = 0;
  random_bytes(sizeof value).copy(reinterpret_cast<char*>(&value), sizeof value);
  return value;
}

std::string make_uuid_v7() {
  auto bytes = random_bytes(16);
  auto tick = next_tick();
  for (size_t i = 0; i < 6; ++i) bytes[i] = static_cast<char>(tick >> (52 - 8 * i));
  bytes[6] = static_cast<char>(tick >> 8);
  bytes[7] = static_cast<char>(tick);
  return format_uuid(std::move(bytes), 7);
}

std::string make_uuid_v4() { return format_uuid(random_bytes(16), 4); }

std::string uuid_of(std::string_view text) { return format_uuid(sha256_sum{}.add(text).digest(), 8); }

bool is_uuid(std::string_view text) {
  constexpr std::string_view form = "00000000-0000-0000-0000-000000000000";
  return std::equal(text.begin(), text.end(), form.begin(), form.end(), [](char is, char wanted) {
    return wanted == '-' ? is == '-' : std::isxdigit(static_cast<unsigned char>(is)) != 0;
  });
}

} // namespace troupe

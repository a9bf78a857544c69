#include "cli/migrate/block_copy.hpp"

#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {

// The server reads the next range while this one is compared.
outcome<void> copy_blocks(sync_session& to, const std::string& path, block_source& from, uint64_t first, uint64_t count,
                          bool is_blank, copy_count& counted) {
  constexpr uint64_t range_bytes = 64 * syncing::block_bytes;
  static const auto seed = sftp::reader{random_bytes(8)}.u64();
  auto begin = first * syncing::block_bytes, end = std::min(from.size(), (first + count) * syncing::block_bytes);
  bool compares = !is_blank && count > 1; // one block costs less than the wait for its digest
  auto ask_digests = [&](uint64_t at) -> outcome<uint32_t> {
    if (!compares || at >= end) return 0;
    return to.ask(syncing::request::digests, path,
                  [&](auto& out) { out.u64(seed).u64(at).u64(std::min(range_bytes, end - at)); });
  };
  auto ticket = TRY(ask_digests(begin));
  for (auto range = begin; range < end; range += range_bytes) {
    auto next = TRY(ask_digests(range + range_bytes));
    auto digests = TRY(compares ? to.result(std::exchange(ticket, next)) : std::string{});
    std::string_view left = digests;
    for (auto at = range; at < std::min(end, range + range_bytes); at += syncing::block_bytes) {
      auto bytes = std::min<uint64_t>(syncing::block_bytes, end - at);
      auto block = TRY(from.read(at, bytes));
      counted.read += bytes;
      if (counted.shown) counted.shown->amount(counted.read, counted.total);
      auto theirs = left.substr(0, syncing::digest_bytes);
      left.remove_prefix(theirs.size());
      if (compares ? syncing::digest_of(block, seed) == theirs : is_blank && syncing::is_zeros(block)) continue;
      counted.sent += bytes;
      TRY(to.tell(syncing::request::write, path, [&](auto& out) {
        block.empty() ? out.u64(at).text(std::string(bytes, 0)) : out.u64(at).text(block);
      }));
    }
  }
  return {};
}

} // namespace troupe

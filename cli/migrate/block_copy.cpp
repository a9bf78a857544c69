#include "cli/migrate/block_copy.hpp"

#include "messages/try.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {

namespace {

uint64_t digest_seed() {
  static const auto seed = sftp::reader{random_bytes(8)}.u64();
  return seed;
}

} // namespace

std::string block_digest(std::string_view block) { return syncing::digest_of(block, digest_seed()); }

outcome<uint32_t> ask_block_digests(sync_session& to, const std::string& path, uint64_t offset, uint64_t end) {
  return to.ask(syncing::request::digests, path,
                [&](auto& out) { out.u64(digest_seed()).u64(offset).u64(std::min(digest_range_bytes, end - offset)); });
}

// The server reads the next range while this one is compared.
outcome<void> copy_blocks(sync_session& to, const std::string& path, block_source& from, uint64_t first, uint64_t count,
                          bool is_blank, copy_count& counted) {
  auto begin = first * syncing::block_bytes, end = std::min(from.size(), (first + count) * syncing::block_bytes);
  bool compares = !is_blank && count > 1; // one block costs less than the wait for its digest
  auto ask_digests = [&](uint64_t at) -> outcome<uint32_t> {
    if (!compares || at >= end) return 0;
    return ask_block_digests(to, path, at, end);
  };
  auto ticket = TRY(ask_digests(begin));
  for (auto range = begin; range < end; range += digest_range_bytes) {
    auto next = TRY(ask_digests(range + digest_range_bytes));
    auto digests = TRY(compares ? to.result(std::exchange(ticket, next)) : std::string{});
    std::string_view left = digests;
    for (auto at = range; at < std::min(end, range + digest_range_bytes); at += syncing::block_bytes) {
      auto bytes = std::min<uint64_t>(syncing::block_bytes, end - at);
      auto block = TRY(from.read(at, bytes));
      counted.read += bytes;
      if (counted.shown) counted.shown->amount(counted.read, counted.total);
      auto theirs = left.substr(0, syncing::digest_bytes);
      left.remove_prefix(theirs.size());
      auto ours = compares || counted.digests != nullptr ? block_digest(block) : "";
      if (counted.digests != nullptr)
        counted.digests->replace(at / syncing::block_bytes * ours.size(), ours.size(), ours);
      if (compares ? ours == theirs : is_blank && syncing::is_zeros(block)) continue;
      counted.sent += bytes;
      TRY(to.tell(syncing::request::write, path, [&](auto& out) {
        block.empty() ? out.u64(at).text(std::string(bytes, 0)) : out.u64(at).text(block);
      }));
    }
  }
  return {};
}

} // namespace troupe

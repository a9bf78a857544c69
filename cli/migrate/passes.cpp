#include "cli/migrate/passes.hpp"

#include "cli/base/interrupt.hpp"
#include "cli/migrate/host_mounts.hpp"
#include "cli/migrate/tree_pass.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

namespace troupe {
namespace {

constexpr uint64_t small_pass_bytes = 32 << 20, checkpoint_blocks = 1024;
constexpr int precopy_passes_max = 4, frozen_rounds_max = 10;

constexpr const char* comparison_title = "Comparison";
using pass_clock = std::chrono::steady_clock;

std::string named_entries(std::vector<std::string> paths, const char* what) {
  constexpr size_t named_max = 10;
  auto count = paths.size();
  paths.resize(std::min(count, named_max));
  return std::to_string(count) + " entries " + what + ": /" + joined(paths, ", /");
}

} // namespace

migration_passes::migration_passes(migration_source& from, const target_instance& to, int retry_seconds)
    : from_{from}, to_{to}, retry_seconds_{retry_seconds}, shown_{to.name}, suspect_since_{to.created_at - 1} {
  for (auto& disk : from.disks) disks_.push_back({std::vector<bool>(blocks_in(disk.blocks->size()), true), to.is_new});
}

// Nothing tells that a network is back.
outcome<void> migration_passes::await_server(const error& lost) {
  shown_.say(lost.message + "; trying again");
  auto end = pass_clock::now() + std::chrono::seconds{retry_seconds_};
  for (int pause_ms = 100; pass_clock::now() < end; pause_ms = std::min(pause_ms * 2, 5000)) {
    TRY(wait_for(-1, 0, pause_ms, to_.on.at.http().stop()));
    if (to_.on.at.get("/1.0")) return {};
  }
  return fail(lost.code, lost.message + ". Run the same command again to resume");
}

outcome<uint64_t> migration_passes::run_pass(const std::string& title, const pass& copy) {
  auto began = pass_clock::now();
  copy_count counted;
  for (int fruitless = 0;;) {
    shown_.step(title);
    counted = {&shown_, 0, 0, counted.sent, counted.changed_files};
    auto sent = counted.sent;
    auto done = copy(counted);
    if (done) break;
    fruitless = counted.sent > sent ? 0 : fruitless + 1;
    if (done.error().code != fault::unavailable || fruitless > 5) return tl::unexpected{done.error()};
    TRY(await_server(done.error()));
  }
  auto tenths = std::chrono::duration_cast<std::chrono::milliseconds>(pass_clock::now() - began).count() / 100;
  bool copies = title != comparison_title;
  shown_.say(title +
             (copies ? ": sent " + human_size(counted.sent) : ": found " + human_size(counted.read) + " equal") +
             (from_.tree && copies ? " for " + std::to_string(counted.changed_files) + " entries" : "") + " in " +
             std::to_string(tenths / 10) + '.' + std::to_string(tenths % 10) + " s");
  return counted.sent;
}

outcome<void> migration_passes::copy_files(copy_count& counted) {
  auto began = time(nullptr);
  clock_gettime(CLOCK_REALTIME_COARSE, &last_pass_at_); // the clock of files
  auto here = TRY(open_path(".", O_PATH));
  auto session = TRY(sync_session::open(to_.on, to_.name, ""));
  auto unstable = copy_tree_once(session, *from_.tree, suspect_since_, counted);
  if (fchdir(here.get()) != 0) return fail_errno(errno, "Cannot return to the working directory");
  unstable_ = TRY(std::move(unstable));
  suspect_since_ = began - 1;
  return {};
}

// A block counts as copied once the server has it on its disk.
outcome<void> migration_passes::copy_disk(size_t index, copy_count& counted) {
  auto& [pending, is_blank, digests] = disks_[index];
  counted.digests = &digests;
  if (std::ranges::count(pending, true) == 0) return {};
  auto session = TRY(sync_session::open(to_.on, to_.name, to_.disks[index]));
  bool was_blank = std::exchange(is_blank, false);
  for (uint64_t at = 0; at < pending.size();) {
    auto first = at;
    for (uint64_t taken = 0; at < pending.size() && taken < checkpoint_blocks;) {
      uint64_t count = 0;
      while (at + count < pending.size() && pending[at + count] && taken + count < checkpoint_blocks) ++count;
      if (count > 0) TRY(copy_blocks(session, "", *from_.disks[index].blocks, at, count, was_blank, counted));
      taken += count;
      at += std::max<uint64_t>(count, 1);
    }
    TRY(session.flush());
    while (first < at) pending[first++] = false;
  }
  return {};
}

uint64_t migration_passes::collect_changes() {
  uint64_t blocks = 0;
  for (size_t i = 0; i < disks_.size(); ++i) {
    are_changes_known_ &= from_.disks[i].blocks->mark_changes(disks_[i].pending);
    blocks += static_cast<uint64_t>(std::ranges::count(disks_[i].pending, true));
  }
  return blocks * syncing::block_bytes;
}

outcome<void> migration_passes::copy_disks(copy_count& counted) {
  for (auto& disk : disks_)
    counted.total += static_cast<uint64_t>(std::ranges::count(disk.pending, true)) * syncing::block_bytes;
  for (size_t i = 0; i < disks_.size(); ++i) TRY(copy_disk(i, counted));
  return {};
}

// A round in which nothing was written leaves the disks as they were at one moment. Only swap is written while all file
// systems are frozen.
outcome<void> migration_passes::copy_frozen_disks(copy_count& counted) {
  std::set<std::string> devices;
  for (auto& disk : from_.disks) devices.insert(disk.device);
  counted.shown = nullptr;
  auto frozen = TRY(frozen_file_systems::freeze(devices));
  for (int round = 0; round < frozen_rounds_max; ++round) {
    are_changes_known_ = true;
    if (collect_changes() == 0) return {};
    auto sent = counted.sent;
    TRY(copy_disks(counted));
    if (frozen.are_all_frozen() || (!are_changes_known_ && counted.sent == sent)) return {};
  }
  return fail(
      fault::busy,
      "The source keeps writing to its disks, and cannot be frozen. Stop what writes, and run the same command again");
}

outcome<void> migration_passes::precopy() {
  for (int number = 1; number <= precopy_passes_max; ++number) {
    auto sent = TRY(run_pass("Pass " + std::to_string(number),
                             [&](auto& counted) { return from_.tree ? copy_files(counted) : copy_disks(counted); }));
    if (!from_.tree && from_.is_live) sync();
    auto left = from_.tree ? sent : collect_changes();
    if (!are_changes_known_)
      shown_.say("The changes of the disks could not be traced, so the final pass reads them whole");
    if (left < small_pass_bytes || !are_changes_known_) break;
  }
  return {};
}

outcome<void> migration_passes::finish() {
  TRY(run_pass("Final pass",
               [&](auto& counted) { return from_.tree ? copy_files(counted) : copy_frozen_disks(counted); }));
  if (!unstable_.empty())
    shown_.say(named_entries(unstable_, "changed while the final pass read them, and may be incomplete"));
  return {};
}

// The source may be running again, so it is not read.
outcome<void> migration_passes::compare_disk(size_t index, copy_count& counted) {
  auto session = TRY(sync_session::open(to_.on, to_.name, to_.disks[index]));
  auto size = from_.disks[index].blocks->size();
  for (uint64_t at = 0; at < size; at += digest_range_bytes) {
    auto ours = disks_[index].digests.substr(blocks_in(at) * syncing::digest_bytes,
                                             blocks_in(digest_range_bytes) * syncing::digest_bytes);
    if (TRY(session.result(TRY(ask_block_digests(session, "", at, size)))) != ours)
      return fail(fault::corrupt, "The disk " + to_.disks[index] + " differs from the source, at byte " +
                                      std::to_string(at) + " or soon after. Run the same command again");
    shown_.amount(counted.read += std::min(digest_range_bytes, size - at), 0);
  }
  return {};
}

outcome<void> migration_passes::compare_files(copy_count& counted) {
  auto here = TRY(open_path(".", O_PATH));
  auto session = TRY(sync_session::open(to_.on, to_.name, ""));
  auto compared = compare_tree(session, *from_.tree, last_pass_at_, counted);
  if (fchdir(here.get()) != 0) return fail_errno(errno, "Cannot return to the working directory");
  auto found = TRY(std::move(compared));
  if (!found.newer.empty())
    shown_.say(named_entries(found.newer, "have changed on the source since the final pass began"));
  if (found.different.empty()) return {};
  return fail(fault::corrupt,
              named_entries(found.different, "differ from the source") + ". Run the same command again");
}

outcome<void> migration_passes::compare() {
  auto compare_all = [&](copy_count& counted) -> outcome<void> {
    for (size_t i = 0; i < disks_.size(); ++i) TRY(compare_disk(i, counted));
    return from_.tree ? compare_files(counted) : outcome<void>{};
  };
  return run_pass(comparison_title, compare_all).map([](uint64_t) {});
}

} // namespace troupe

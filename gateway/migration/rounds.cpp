#include "gateway/migration/rounds.hpp"

#include "backends/storage/pool_layout.hpp"
#include "backends/storage/volume_tree.hpp"
#include "backends/transfer/changed_files.hpp"
#include "messages/try.hpp"

#include <unistd.h>

namespace troupe {
namespace {

constexpr char more_rounds = '+', last_round = '.';
constexpr int rounds_max = 8;
constexpr std::chrono::seconds short_round{1};
constexpr size_t changed_bytes_max = 256 << 20, changed_message_bytes = 256 << 10;

outcome<void> announce_round(message_channel& over, char which, const std::string& changed) {
  auto part = which + changed;
  for (size_t at = 0; at < part.size(); at += changed_message_bytes)
    TRY(over.push(part.substr(at, changed_message_bytes)));
  return over.end_part() ? outcome<void>{} : fail(fault::backend_failed, "The other server has closed the connection");
}

rsync_session session_of_round(rsync_session session, char which, const std::vector<std::string>& more_options) {
  session.options.insert(session.options.end(), more_options.begin(), more_options.end());
  session.is_preliminary = which == more_rounds;
  return session;
}

outcome<void> write_back(const root_mount& volume) {
  if (::syncfs(TRY(open_directory(volume.written())).get()) == 0) return {};
  return fail_errno(errno, "Cannot write the instance's files to the disk");
}

} // namespace

outcome<void> send_rounds(const root_mount& volume, rsync_session session,
                          const std::vector<std::string>& first_options, message_channel& over,
                          const std::function<outcome<void>()>& stop) {
  using clock = std::chrono::steady_clock;
  changed_files changes;
  auto round = [&](char which, bool is_first) -> outcome<clock::duration> {
    if (which == more_rounds) TRY(write_back(volume));
    auto began = clock::now();
    auto changed = TRY(changes.find(TRY(open_volume_mount(volume))));
    TRY(announce_round(over, which, is_first ? "" : changed));
    auto run = session_of_round(session, which, is_first ? first_options : std::vector<std::string>{});
    return run.run(rsync_session::way::send, TRY(open_volume_mount(volume)), over).map([&] {
      return clock::now() - began;
    });
  };
  auto took = TRY(round(more_rounds, true));
  for (int number = 1; number < rounds_max && took > short_round; ++number) {
    auto before = std::exchange(took, TRY(round(more_rounds, false)));
    if (took > before * 3 / 4) break; // the guest writes about as fast as it is sent
  }
  TRY(stop());
  return round(last_round, false).map([](auto) {});
}

outcome<void> receive_rounds(const std::string& directory, rsync_session session,
                             const std::vector<std::string>& first_options, message_channel& over) {
  for (int number = 0; number <= rounds_max; ++number) {
    auto part = TRY(over.receive_part(silence_max, changed_bytes_max));
    if (part.empty()) break;
    TRY(mark_as_outdated(TRY(open_directory(directory)), std::string_view{part}.substr(1)));
    auto run = session_of_round(session, part[0], number == 0 ? first_options : std::vector<std::string>{});
    TRY(run.run(rsync_session::way::receive, TRY(open_directory(directory)), over));
    if (!run.is_preliminary) return {};
  }
  return fail(fault::invalid, "The other server does not end its rounds");
}

} // namespace troupe

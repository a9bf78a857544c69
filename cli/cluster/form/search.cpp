#include "cli/cluster/form/search.hpp"

#include "cli/base/interrupt.hpp"
#include "cli/list/text.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <iostream>
#include <poll.h>
#include <unistd.h>

namespace troupe {
namespace {

// A server without multicast cannot announce that it has begun to wait.
constexpr std::chrono::milliseconds search_round{500};

} // namespace

outcome<candidate_search> candidate_search::open(std::string passphrase, const interrupt& stop,
                                                 std::vector<host_and_port> places) {
  auto network = TRY(mdns::open(stop));
  TRY(network.browse());
  return candidate_search{std::move(network), std::move(passphrase), stop, std::move(places)};
}

outcome<void> candidate_search::look_around(int fd, size_t most) {
  if (std::erase_if(silent_, [&](auto& place) { return listed_.size() < most && look_at(place, false); }) > 0)
    return {};
  for (auto& place : TRY(network_.wait(fd, std::chrono::steady_clock::now() + search_round)))
    if (listed_.size() < most) look_at(place, true);
  return {};
}

outcome<candidates> candidate_search::until(const std::function<bool(const candidates&)>& is_enough, deadline end) {
  while (!is_enough(listed_)) {
    if (end && std::chrono::steady_clock::now() >= *end)
      return fail(fault::timed_out, "Not all servers were found in time");
    TRY(look_around(-1, SIZE_MAX));
  }
  return listed_;
}

outcome<candidates> candidate_search::first(size_t count) {
  while (listed_.size() < count) TRY(look_around(-1, count));
  return pick_candidates(listed_, "all");
}

outcome<candidates> candidate_search::picked_by_user(bool allows_none) {
  std::cout << "Servers appear below. Type the numbers or names of those that should join, or \"all\""
            << (allows_none ? ", or \"none\"" : "") << ".\n"
            << std::endl;
  for (;;) {
    auto line = TRY(next_line());
    if (allows_none && lower(trimmed(line)) == "none") return candidates{};
    auto picked = pick_candidates(listed_, line);
    if (picked) return picked;
    std::cout << printable(picked.error().message) << std::endl;
  }
}

// Reads byte by byte: poll would not tell of what waits in a stream's buffer.
outcome<std::string> candidate_search::next_line() {
  for (std::string line;;) {
    if (line.empty() || !TRY(stop_->wait(STDIN_FILENO, POLLIN, 0))) TRY(look_around(STDIN_FILENO, SIZE_MAX));
    if (!TRY(stop_->wait(STDIN_FILENO, POLLIN, 0))) continue;
    char next = 0;
    if (::read(STDIN_FILENO, &next, 1) != 1)
      return fail(fault::invalid, "The input ended before servers were selected: use --expect in scripts");
    if (next == '\n') return line;
    line += next;
  }
}

bool candidate_search::look_at(const host_and_port& place, bool is_expected) {
  auto found = greet_candidate(place, passphrase_, *stop_);
  if (!found) {
    bool answers = found.error().code == fault::forbidden;
    if (is_expected || (answers && warned_.insert(place.host).second))
      std::cerr << "Skipped " << place.host << ": " << found.error().message << '\n';
    return false;
  }
  // A server is found once for each of its addresses.
  if (std::any_of(listed_.begin(), listed_.end(), [&](auto& one) { return one.id == found->id; })) return true;
  // One that was started again keeps its number.
  auto at = std::find_if(listed_.begin(), listed_.end(),
                         [&](auto& one) { return one.place.host == place.host && one.name == found->name; });
  if (at == listed_.end()) at = listed_.emplace(at);
  *at = *found;
  std::cout << "  " << at - listed_.begin() + 1 << "  " << printable(at->name) << "  " << place.host << std::endl;
  return true;
}

} // namespace troupe

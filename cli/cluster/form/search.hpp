#pragma once

#include "cli/cluster/form/candidate.hpp"
#include "cli/cluster/form/mdns.hpp"

#include <functional>
#include <set>

namespace troupe {

using candidates = std::vector<candidate>;

/// The list of waiting servers that know the passphrase, which grows on the screen.
class candidate_search {
public:
  using deadline = std::optional<std::chrono::steady_clock::time_point>;

  /// `places` are asked again and again, beside those that multicast DNS finds. `stop` must outlive the search.
  static outcome<candidate_search> open(std::string passphrase, const interrupt& stop,
                                        std::vector<host_and_port> places = {});

  /// Searches until `is_enough` says so; it is also asked now and then without news. fault::timed_out at the deadline.
  outcome<candidates> until(const std::function<bool(const candidates&)>& is_enough, deadline end = {});
  outcome<candidates> first(size_t count);
  /// `allows_none`: the user may type "none".
  outcome<candidates> picked_by_user(bool allows_none = false);

private:
  candidate_search(mdns network, std::string passphrase, const interrupt& stop, std::vector<host_and_port> places)
      : network_{std::move(network)}, passphrase_{std::move(passphrase)}, stop_{&stop}, silent_{std::move(places)} {}

  /// Returns when `fd` can be read, after news, or after a short time.
  outcome<void> look_around(int fd, size_t most);
  outcome<std::string> next_line();
  /// False: no server that knows the passphrase waits there.
  bool look_at(const host_and_port& place, bool is_expected);

  mdns network_;
  std::string passphrase_;
  const interrupt* stop_;
  std::vector<host_and_port> silent_; // of the given places
  std::set<std::string> warned_;      // those of them that have another passphrase
  candidates listed_;
};

} // namespace troupe

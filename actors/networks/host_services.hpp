#pragma once

#include "actors/networks/service_keeper.hpp"
#include "persist/store.hpp"

namespace troupe {

/// A server that follows the database, of which a host has one for all its networks: troupe-dns or BIRD.
struct host_service {
  /// What `prepare` has found.
  struct plan {
    service_spec spec = {};
    bool reload = false;      // its files have changed
    bool is_ready = true;     // false: leave the server as it is
    batch to_commit = {};     // after which it is prepared again
    std::string problem = {}; // the server runs, but not all as it should
  };

  std::string_view directory; // in the state directory
  warning_kind warning;
  bool (*is_used)(const snapshot& records);
  /// Writes the server's files into `dir`. Blocks.
  outcome<plan> (*prepare)(const services& with, const std::string& dir);
  const warning_kind* problem_warning = nullptr;

  std::string dir_in(const state_dir& state) const { return state.path + '/' + std::string{directory}; }
  std::string note_in(const state_dir& state) const { return dir_in(state) + "/running"; }
};
extern const host_service zone_service, bgp_service;
inline constexpr warning_kind bgp_refused{"BIRD refuses a BGP setting", schema::Warning::Severity::HIGH};

/// The helper program that serves and validates zones.
std::string dns_program();

/// Keeps one such server in line with the database. Part of the `networks` actor.
class host_service_keeper : public std::enable_shared_from_this<host_service_keeper> {
public:
  host_service_keeper(services& with, caf::event_based_actor* self, const host_service& service);

  /// `then` runs when the server's files have all changes up to now. A failure raises a warning.
  void refresh(std::function<void()> then);
  void forget() { process_->forget(); }

private:
  void run();
  void enter(const outcome<host_service::plan>& plan);
  void finish();

  services& with_;
  caf::event_based_actor* self_;
  const host_service& service_;
  std::shared_ptr<service_keeper> process_;
  bool running_ = false, may_run_ = true, is_first_ = true; // `may_run_`: a server, also one of an earlier daemon
  std::vector<std::function<void()>> waiting_, served_;
};

} // namespace troupe

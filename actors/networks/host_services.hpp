#pragma once

#include "actors/messaging/serial_task.hpp"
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
class host_service_keeper {
public:
  host_service_keeper(caf::event_based_actor* self, services& with, const host_service& service);

  /// A failure raises a warning, and is retried.
  void request_refresh();
  /// For a fiber: returns when the refreshes that were requested before have ended.
  void wait_for_refresh() { refreshes_.wait_for_requested(); }

private:
  void refresh();
  outcome<host_service::plan> prepare();
  void apply(host_service::plan plan);

  caf::event_based_actor* self_;
  services& with_;
  const host_service& service_;
  service_keeper process_;
  bool may_run_ = true; // a server, also one of an earlier daemon
  bool is_first_ = true;
  serial_task refreshes_;
};

} // namespace troupe

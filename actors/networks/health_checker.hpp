#pragma once

#include "actors/messaging/actor_fibers.hpp"
#include "actors/networks/port_probe.hpp"
#include "messages/event.capnp.h"
#include "net/network_setup.hpp"

namespace troupe {

/// `status`: online or offline.
message<schema::Event> backend_health_event(const network_id& network, const cidr& listen_address,
                                            const std::string& backend, const probed_port& port,
                                            const std::string& status);

/// Checks the backends of a network's load balancers, and commits each change of their health with an event. Part of
/// the network's actor.
class health_checker : public std::enable_shared_from_this<health_checker> {
public:
  /// `changed` runs after each such commit.
  health_checker(services& with, caf::event_based_actor* self, network_id id, std::function<void()> changed)
      : with_{with}, self_{self}, id_{std::move(id)}, changed_{std::move(changed)} {}

  /// Checks these listeners from now on, and deletes the records of all others.
  void follow(const std::vector<address_listener>& listeners);
  void stop() { balancers_.clear(); }

private:
  struct target {
    probed_port port;
    std::string backend;
    std::string instance;    // PROJECT/NAME, if the backend names one
    std::string status = {}; // online or offline; empty: unknown
    int streak = 0;          // of results in a row that contradict the status
  };
  struct balancer {
    cidr address;
    health_check settings;
    std::map<std::string, target> targets; // by health key
  };
  using balancer_ptr = std::shared_ptr<balancer>;

  void check(const std::weak_ptr<balancer>& which);
  void evaluate(const balancer_ptr& it, const std::vector<port_state>& states);
  void store(const balancer& it, std::vector<message<schema::Event>> events);

  services& with_;
  caf::event_based_actor* self_;
  network_id id_;
  std::function<void()> changed_;
  std::map<std::string, balancer_ptr> balancers_; // by listen address; replacing one ends its checks
  actor_fibers commits_{self_};
};

} // namespace troupe

#include "actors/networks/health_checker.hpp"

#include "actors/messaging/fiber_requests.hpp"
#include "actors/networks/networks.hpp"
#include "actors/records/network_status.hpp"
#include "actors/records/records.hpp"

namespace troupe {
namespace {

// Its kernel still accepts connections.
bool is_frozen_instance(const snapshot& records, const std::string& key) {
  auto status = load<schema::InstanceStatus>(records, table::statuses, key);
  return status && status->read([](auto s) { return s.getState() == schema::InstanceStatus::State::FROZEN; });
}

} // namespace

message<schema::Event> backend_health_event(const network_id& network, const cidr& listen_address,
                                            const std::string& backend, const probed_port& port,
                                            const std::string& status) {
  header head;
  head.project = network.project;
  auto address = ip_text(listen_address);
  return lifecycle_event(head, "network-load-balancer", network.name + '/' + address,
                         "network-load-balancer-backend-" + status, network.url() + "/load-balancers/" + address,
                         {{"backend", backend},
                          {"address", ip_text(port.address)},
                          {"protocol", protocol_text(port.protocol)},
                          {"port", std::to_string(port.port)}});
}

void health_checker::follow(const std::vector<address_listener>& listeners) {
  auto records = with_.db.read();
  auto before = std::exchange(balancers_, {});
  for (auto& listener : listeners) {
    if (!listener.check) continue;
    auto it = std::make_shared<balancer>(balancer{listener.address, *listener.check});
    auto health = backend_health(records, std::max(own_member(records), first_member), id_, listener.address);
    for (auto& entry : listener.ports)
      for (auto& one : entry.targets) {
        if (!one.has_address()) continue;
        auto key = entry.health_key(one);
        it->targets.emplace(
            key,
            target{{entry.protocol, one.address, entry.target_port(one, 0)},
                   one.backend,
                   one.instance.find('/') == std::string::npos ? in_project(id_.project, one.instance) : one.instance,
                   std::string{get(health, key)}});
      }
    auto& running = before[ip_text(listener.address)];
    auto same_target = [](auto& a, auto& b) {
      return a.first == b.first && a.second.backend == b.second.backend && a.second.instance == b.second.instance;
    };
    bool is_same =
        running && running->settings == it->settings && std::ranges::equal(running->targets, it->targets, same_target);
    balancers_[ip_text(listener.address)] = is_same ? running : it;
    if (!is_same && !it->targets.empty()) check(it);
  }
  batch gone;
  each_own_status(records, id_, status_kind::health, [&](auto& address, auto) {
    if (!balancers_.contains(address))
      gone.writes.push_back(erase(table::network_status, status_key(id_, status_kind::health, address)));
  });
  if (!gone.writes.empty()) propose_quietly(self_, with_, gone);
}

void health_checker::check(const std::weak_ptr<balancer>& which) {
  auto it = which.lock();
  if (!it) return;
  std::vector<probed_port> ports;
  for (auto& [key, one] : it->targets) ports.push_back(one.port);
  auto back = [weak = weak_from_this(), which,
               next = std::chrono::steady_clock::now() + it->settings.interval](auto& states) {
    auto me = weak.lock();
    auto current = which.lock();
    if (!me || !current) return;
    me->evaluate(current, states);
    send_later(me->self_, std::max(next - std::chrono::steady_clock::now(), {}),
               resume{[me, which] { me->check(which); }});
  };
  probe_ports(with_.io, std::move(ports), it->settings.timeout,
              [actor = handle_of(self_), back](std::vector<port_state> states) {
                post(actor, resume{[back, states = std::move(states)] { back(states); }});
              });
}

// A backend of unknown health gets traffic.
void health_checker::evaluate(const balancer_ptr& it, const std::vector<port_state>& states) {
  std::vector<message<schema::Event>> events;
  auto state = states.begin();
  for (auto& [key, one] : it->targets) {
    auto found = *state++;
    if (is_frozen_instance(with_.db.read(), one.instance)) found = port_state::closed;
    if (found == port_state::unknown) continue;
    std::string status = found == port_state::open ? "online" : "offline";
    one.streak = status == one.status ? 0 : one.streak + 1;
    int needed = found == port_state::closed ? it->settings.failure_count
                 : one.status.empty()        ? 1
                                             : it->settings.success_count;
    if (one.streak < needed) continue;
    one.status = status;
    one.streak = 0;
    events.push_back(backend_health_event(id_, it->address, one.backend, one.port, status));
  }
  store(*it, std::move(events));
}

// After a failed commit, the next round finds the record out of date.
void health_checker::store(const balancer& it, std::vector<message<schema::Event>> events) {
  config_map health;
  for (auto& [key, one] : it.targets)
    if (!one.status.empty()) health[key] = one.status;
  auto records = with_.db.read();
  if (events.empty() && health == backend_health(records, std::max(own_member(records), first_member), id_, it.address))
    return;
  auto key = status_key(id_, status_kind::health, ip_text(it.address));
  auto record = message<schema::BackendHealth>::make([&](auto to) { fill(to.initTargets(count(health)), health); });
  const batch change{{}, {put(table::network_status, key, record)}, std::move(events)};
  commits_.run([this, key, change] {
    if (const auto stored = await_commit(self_, with_, change); !stored)
      return log().error("Network {}: {}", id_.name, stored.error().message);
    changed_();
    announce_status(self_, with_, key);
  });
}

} // namespace troupe

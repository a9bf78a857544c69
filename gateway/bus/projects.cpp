#include "actors/projects/network_limit.hpp"
#include "actors/projects/project_limits.hpp"
#include "actors/projects/project_totals.hpp"
#include "actors/records/usage_totals.hpp"
#include "gateway/bus/ask.hpp"
#include "gateway/bus/methods.hpp"
#include "gateway/views/project_state.hpp"

namespace troupe::on_bus {
namespace {

void fill_limits(capnp::List<bus::LimitState>::Builder list, const std::vector<limit_state>& states) {
  for (unsigned i = 0; i < list.size(); ++i) {
    list[i].setName(std::string{states[i].name});
    list[i].setLimit(states[i].limit);
    list[i].setUsage(states[i].usage);
  }
}

message<schema::ProjectSpec> project_of(const call_ptr& c, const snapshot& records) {
  auto project = load<schema::ProjectSpec>(records, table::projects, c->at.head->project);
  if (!project) refuse(fault::not_found, "Project not found");
  return *project;
}

} // namespace

place project_at(const place& from, std::string name) {
  auto out = from;
  auto head = std::make_shared<header>(*from.head);
  head->project = std::move(name);
  out.head = std::move(head);
  return out;
}

kj::Promise<void> get_project(const call_ptr& c) {
  auto params = c->params<bus::Bus::ProjectParams>();
  bool known = c->at.of->who.knows(view(params.getName())); // of the others nobody learns which ones there are
  if (!known || !c->with().db.read().get(table::projects, view(params.getName())))
    refuse(fault::not_found, "Project not found");
  c->results<bus::Bus::ProjectResults>().setProject(handle_of<bus::Project>(project_at(c->at, text(params.getName()))));
  return kj::READY_NOW;
}

kj::Promise<void> measure_project(const call_ptr& c) {
  using results = bus::Project::StateResults;
  return reply_from_blocking_thread(
      c, [project = project_of(c, c->with().db.read()), &with = c->with()]() -> outcome<message<results>> {
        auto records = with.db.read();
        auto [name, config] = project.read([](auto p) { return std::pair{text(p.getName()), to_map(p.getConfig())}; });
        auto states = limit_states(config, use_of_project(records, name));
        states.push_back(network_limit(records, name, config));
        auto own_shares = share_states(with, records, {name, config});
        auto totals = usage_totals_of(records, name);
        return message<results>::make([&](results::Builder out) {
          fill_limits(out.initLimits(count(states)), states);
          fill_limits(out.initShares(count(own_shares)), own_shares);
          auto months = out.initTotals(count(totals));
          for (unsigned i = 0; i < months.size(); ++i) totals[i].read([&](auto one) { months.setWithCaveats(i, one); });
        });
      });
}

} // namespace troupe::on_bus

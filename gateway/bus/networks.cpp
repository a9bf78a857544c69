#include "actors/networks/networks.hpp"
#include "actors/records/member_parts.hpp"
#include "gateway/bus/check.hpp"
#include "gateway/bus/management.hpp"
#include "gateway/bus/methods.hpp"
#include "gateway/bus/page.hpp"
#include "gateway/views/network_view.hpp"
#include "messages/json_read.hpp"
#include "messages/percent.hpp"

#include <nlohmann/json.hpp>

namespace troupe::on_bus {
namespace {

std::string key_of(const call_ptr& c) { return in_project(c->at.head->project, c->at.name()); }

message<schema::NetworkSpec> network_of(const call_ptr& c, const snapshot& records) {
  auto network = load<schema::NetworkSpec>(records, table::networks, key_of(c));
  if (!network) refuse(fault::not_found, "Network not found");
  return *network;
}

void fill_view(bus::NetworkView::Builder out, const header& head, const snapshot& records,
               schema::NetworkSpec::Reader network) {
  shown_network(head.who, head.project, copy_of<schema::NetworkSpec>(network)).read([&](auto shown) {
    copy_shown(shown, out.initSpec());
  });
  out.setManaged(true);
  fill_used_by(out, head.who, users_of_network(records, head.project, view(network.getName())));
}

void fill_view(bus::NetworkView::Builder out, const snapshot& records, const host_link& link) {
  auto spec = out.initSpec();
  spec.setName(link.name);
  spec.setType(link.type);
  auto users = users_of_network(records, "default", link.name);
  fill(out.initUsedBy(static_cast<unsigned>(users.size())), users);
}

kj::Promise<void> leases_of_all_members(const call_ptr& c) {
  auto path = "/1.0/networks/" + percent_encoded(c->at.name()) + "/leases?project=" + percent_encoded(c->at.project());
  return answered_by<std::string>([&](auto then) { management_for(c).list_all(path, then); })
      .then([c](std::string&& list) {
        value_of(read_json({{"leases", value_of(parse_json_text(list))}}, c->results<bus::Network::LeasesResults>()));
      });
}

} // namespace

kj::Promise<void> list_unmanaged_networks(const call_ptr& c) {
  using results = bus::Networks::UnmanagedResults;
  return reply_from_blocking_thread(
      c, [&with = c->with(), head = c->at.head, project = c->at.project()]() -> outcome<message<results>> {
        auto records = with.db.read();
        return list_host_links(records, *head).map([&](std::vector<host_link> links) {
          std::erase_if(links, [&](auto& link) { return !shows_network(records, project, link.name); });
          return message<results>::make([&](results::Builder out) {
            auto items = out.initItems(static_cast<unsigned>(links.size()));
            for (unsigned i = 0; i < links.size(); ++i) fill_view(items[i], records, links[i]);
          });
        });
      });
}

kj::Promise<void> list_networks(const call_ptr& c) {
  return reply_page<bus::Networks::ListResults, schema::NetworkSpec>(
      c, c->params<bus::Page>(), table::networks, c->at.head->project + "/",
      [head = c->at.head](auto out, auto& records, auto network) { fill_view(out, *head, records, network); },
      [seen = visible_as(c, "network"), &db = c->with().db, project = c->at.project()](std::string_view name) {
        return seen(name) && shows_network(db.read(), project, name);
      });
}

kj::Promise<void> prepare_network(const call_ptr& c) {
  auto post = c->params<schema::NetworksPost>();
  record_key thing{table::networks, in_project(c->at.head->project, view(post.getName()))};
  auto type = post.getType().size() > 0 ? text(post.getType()) : "bridge";
  return answered_by<void>([&](auto then) { management_for(c).prepare(thing, type, to_map(post.getConfig()), then); });
}

kj::Promise<void> abandon_network(const call_ptr& c) {
  record_key thing{table::networks, key_of(c)};
  return answered_by<void>([&](auto then) { management_for(c).abandon(thing, then); });
}

kj::Promise<void> view_network(const call_ptr& c) {
  auto records = c->with().db.read();
  if (sees_host_links(*c->at.head) && !records.get(table::networks, key_of(c)))
    return reply_from_blocking_thread(
        c, [&with = c->with(), name = c->at.name()]() -> outcome<message<bus::NetworkView>> {
          return find_host_link(name).map([&](const host_link& link) {
            return message<bus::NetworkView>::make([&](auto out) { fill_view(out, with.db.read(), link); });
          });
        });
  auto network = network_of(c, records);
  auto results = c->results<bus::NetworkView>();
  as_asked(records, {table::networks, key_of(c)}, network, names_member(c->at)).read([&](auto n) {
    fill_view(results, *c->at.head, records, n);
  });
  results.setEtag(etag_of(network.bytes()));
  return kj::READY_NOW;
}

kj::Promise<void> network_leases(const call_ptr& c) {
  using results = bus::Network::LeasesResults;
  auto network = network_of(c, c->with().db.read());
  bool is_local = network.read([](auto it) { return it.getType() == "ovn"; }); // each member knows all its leases
  if (!is_local && is_clustered(c->with().db.read()) && !names_member(c->at)) return leases_of_all_members(c);
  return reply_from_blocking_thread(c, [&with = c->with(), network, head = c->at.head]() -> outcome<message<results>> {
    auto leases = leases_of(with, network, head->who);
    if (!leases) return tl::unexpected{leases.error()};
    return message<results>::make([&](results::Builder out) {
      auto list = out.initLeases(static_cast<unsigned>(leases->size()));
      for (unsigned i = 0; i < leases->size(); ++i)
        (*leases)[i].read([&](auto lease) { list.setWithCaveats(i, lease); });
    });
  });
}

kj::Promise<void> network_state(const call_ptr& c) {
  if (!sees_host_links(*c->at.head)) network_of(c, c->with().db.read()); // the host's are not his business
  return reply_from_blocking_thread(c, [&with = c->with(), name = c->at.name(), head = c->at.head] {
    return measure_network(with, {head->project, name}, head->who);
  });
}

} // namespace troupe::on_bus

#include "actors/networks/networks.hpp"
#include "gateway/rest/cluster/on_all_members.hpp"
#include "gateway/rest/request.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/views/bond_view.hpp"
#include "gateway/views/filter.hpp"
#include "gateway/views/json_lists.hpp"
#include "gateway/views/member_view.hpp"
#include "gateway/views/network_view.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

using network_record = message<schema::NetworkSpec>;

std::string key_of(const rest_request& from, const std::string& name) { return in_project(from.head->project, name); }

std::string network_json(const rest_request& from, const snapshot& records, const network_record& network) {
  std::string out = "{";
  record_key thing{table::networks, key_of(from, network.read([](auto n) { return text(n.getName()); }))};
  shown_network(from.head->who, from.head->project, as_asked(records, thing, network, !named_target(from).empty()))
      .read([&](schema::NetworkSpec::Reader n) {
        write_json_fields(out, n);
        out += R"(,"managed":true)";
        write_presence(out, records, thing);
        write_used_by(out, from.head->who, users_of_network(records, from.head->project, view(n.getName())));
      });
  return out + "}";
}

/// By name; in a cluster also those that are pending.
std::map<std::string, network_record> shown_networks(const rest_request& from, const snapshot& records) {
  std::map<std::string, network_record> out;
  auto prefix = key_of(from, "");
  for (auto& key : keys_of(records, table::networks, prefix))
    out.emplace(key.substr(prefix.size()), *load<schema::NetworkSpec>(records, table::networks, key));
  for (auto& pending : pending_things(records, table::networks))
    if (pending.first.starts_with(prefix))
      out.emplace(pending.first.substr(prefix.size()), network_record::make([&](schema::NetworkSpec::Builder n) {
                    n.setName(pending.first.substr(prefix.size()));
                    n.setType(pending.second);
                  }));
  return out;
}

std::string host_link_json(const snapshot& records, const host_link& link) {
  std::string out = "{";
  write_json_name(out, "name");
  write_json_string(out, link.name);
  write_json_name(out, "type");
  write_json_string(out, link.type);
  out += R"(,"description":"","managed":false,"status":"","config":{},"locations":null)";
  write_string_list(out, "used_by", users_of_network(records, "default", link.name));
  return out + "}";
}

outcome<std::string> list_networks(const rest_request& from) {
  auto records = from.with().db.read();
  bool all = is_true(from.http->parameter("all-projects")); // then they are shown as those of their own project
  auto filter = TRY(list_filter::parse(from.http->parameter("filter")));
  json_list list;
  auto show = [&](std::string_view name, auto&& full) {
    if (!shows_network(records, from.project, name) &&
        !(all && sees_network_at_home(records, from.head->who, from.head->project, name)))
      return;
    if (!filter.empty() && !filter.matches(full())) return;
    if (from.recursion() == 0)
      list.url("/1.0/networks/", name);
    else
      list.next() += full();
  };
  for (auto& one : shown_networks(from, records))
    if (from.sees("network", one.first)) show(one.first, [&] { return network_json(from, records, one.second); });
  auto links = list_host_links(records, *from.head);
  if (!links) return tl::unexpected{links.error()};
  for (auto& link : *links) show(link.name, [&] { return host_link_json(records, link); });
  return std::move(list).take();
}

} // namespace

void get_networks(const rest_request& from) {
  reply_from_blocking_thread(from, [from] { return list_networks(from); });
}

void get_network(const rest_request& from) {
  auto records = from.with().db.read();
  auto all = shown_networks(from, records);
  if (auto at = all.find(from.parameter(0)); at != all.end())
    return reply_sync(from, network_json(from, records, at->second), etag_of(at->second.bytes()));
  if (!sees_host_links(*from.head)) return reply_error(from, {fault::not_found, "Network not found"});
  reply_from_blocking_thread(from, [from]() -> outcome<std::string> {
    auto link = find_host_link(from.parameter(0));
    if (!link) return tl::unexpected{link.error()};
    return host_link_json(from.with().db.read(), *link);
  });
}

void get_leases(const rest_request& from) {
  auto network = load<schema::NetworkSpec>(from.with().db.read(), table::networks, key_of(from, from.parameter(0)));
  if (!network) return reply_error(from, {fault::not_found, "Network not found"});
  bool is_local = network->read([](auto it) { return it.getType() == "ovn"; }); // each member knows all its leases
  if (!is_local && from.via == 0 && is_clustered(from.with().db.read()) && named_target(from).empty())
    return reply_with_all_lists(from);
  reply_from_blocking_thread(from, [from, network = *network]() -> outcome<std::string> {
    auto leases = leases_of(from.with(), network, from.head->who);
    if (!leases) return tl::unexpected{leases.error()};
    json_list list;
    for (auto& lease : *leases) list.next() += to_json(lease);
    return std::move(list).take();
  });
}

void get_network_state(const rest_request& from) {
  if (!sees_host_links(*from.head) && !from.with().db.read().get(table::networks, key_of(from, from.parameter(0))))
    return reply_error(from, {fault::not_found, "Network not found"});
  reply_from_blocking_thread(from, [from]() -> outcome<std::string> {
    auto state = measure_network(from.with(), {from.head->project, from.parameter(0)}, from.head->who);
    if (!state) return tl::unexpected{state.error()};
    return with_bond(to_json(*state), link_of_network(from.with(), {from.head->project, from.parameter(0)}));
  });
}

} // namespace troupe

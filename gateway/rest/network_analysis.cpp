#include "gateway/rest/request.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/views/json_lists.hpp"
#include "gateway/views/network_doctor.hpp"
#include "gateway/views/network_rule_views.hpp"

namespace troupe {
namespace {

std::string findings_json(const network_findings& findings) {
  json_list list;
  for (auto& one : findings) list.next() += to_json(one);
  return std::move(list).take();
}

message<schema::NetworkPacket> packet_in_query(const rest_request& from) {
  auto given = [&](const char* name) { return std::string{from.http->parameter(name)}; };
  return message<schema::NetworkPacket>::make([&](schema::NetworkPacket::Builder to) {
    to.setSource(given("source"));
    to.setDestination(given("destination"));
    to.setProtocol(given("protocol"));
    to.setSourcePort(given("source-port"));
    to.setDestinationPort(given("destination-port"));
    to.setIcmpType(given("icmp-type"));
    to.setIcmpCode(given("icmp-code"));
  });
}

// One JSON object per line, as in LXD.
void send_acl_log(const rest_request& from) {
  auto entries = acl_log(from.with(), from.head->who, from.head->project, from.parameter(0));
  if (!entries) return reply_error(from, entries.error());
  std::string lines;
  for (auto& entry : *entries) lines += to_json(entry) + '\n';
  http_response out{.headers = {{"Content-Type", "application/octet-stream"}}};
  out.body.emplace_back(std::move(lines));
  from.answer.send(std::move(out));
}

} // namespace

void get_acl_decision(const rest_request& from) {
  reply_from_blocking_thread(from, [from] {
    return packet_in_query(from)
        .read([&](auto first) {
          return explain_packet(from.with(), from.head->who, {from.head->project, from.parameter(0)}, first);
        })
        .map([](const auto& decision) { return to_json(decision); });
  });
}

void get_acl_log(const rest_request& from) {
  if (!from.with().blocking.submit([from] { send_acl_log(from); }))
    reply_error(from, {fault::busy, "The server is overloaded; try again"});
}

void get_load_balancer_state(const rest_request& from) {
  reply_from_blocking_thread(from, [from] {
    return load_balancer_state(from.with(), {from.head->project, from.parameter(0)}, from.parameter(1))
        .map([](const auto& state) { return to_json(state); });
  });
}

void get_network_findings(const rest_request& from) {
  reply_from_blocking_thread(from, [from] {
    return diagnose_networks(from.with(), from.head->project, std::string{from.http->parameter("network")})
        .map(findings_json);
  });
}

void get_instance_findings(const rest_request& from) {
  reply_from_blocking_thread(from, [from] {
    return diagnose_instance(from.with(), from.head->who, from.head->project, from.parameter(0)).map(findings_json);
  });
}

} // namespace troupe

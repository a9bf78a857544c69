#include "actors/ovn/ovn_endpoints.hpp"

#include "actors/config/server_keys.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

namespace troupe {
namespace {

outcome<ovsdb_endpoint> ovn_endpoint(const snapshot& records, const char* database, const std::string& servers,
                                     uint16_t port) {
  ovsdb_endpoint out{database, TRY(parse_ovsdb_addresses(servers, port))};
  if (std::ranges::count(out.servers, ovsdb_address::tls, &ovsdb_address::method) == 0) return out;
  auto pem = [&](const char* key, const char* file) {
    auto given = server_text(records, key);
    return given.empty() ? read_whole_file(file).value_or("") : given;
  };
  out.ca_certificate = pem("network.ovn.ca_cert", "/etc/ovn/ovn-central.crt");
  out.certificate = pem("network.ovn.client_cert", "/etc/ovn/cert_host");
  out.key = pem("network.ovn.client_key", "/etc/ovn/key_host");
  return out;
}

} // namespace

outcome<ovsdb_endpoint> northbound_endpoint(const snapshot& records) {
  return ovn_endpoint(records, "OVN_Northbound", server_text(records, "network.ovn.northbound_connection"), 6641);
}

outcome<ovsdb_endpoint> southbound_endpoint(const snapshot& records, const std::string& remote) {
  if (remote.empty()) return fail(fault::invalid, "Open vSwitch has no external_ids:ovn-remote");
  return ovn_endpoint(records, "OVN_Southbound", remote, 6642);
}

} // namespace troupe

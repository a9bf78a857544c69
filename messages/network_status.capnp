@0x9ff2f18df3bdb58b;
# What one host has observed of its networks: the records of the table network_status, and diagnoses.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::schema");
using Lang = import "languages.capnp";
$Lang.goPackage("network_status");
$Lang.goImport("troupe/schema/network_status");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("NetworkStatusSchema");
using Json = import "json.capnp";

struct NetworkPort {
  # An attached NIC that has ACLs of its own, or routes to announce.
  hostName  @0 :Text;
  options   @1 :List(Json.KeyValue);   # security.acls* and *.routes.external
  addresses @2 :List(Text);            # the addresses and subnets that it may use
}
struct NetworkName {
  # The addresses of one NIC, for DNS zones and for the other members of a fan.
  project   @0 :Text;
  instance  @1 :Text;
  hostname  @2 :Text;   # in the network's own domain
  addresses @3 :List(Text);
}
struct BackendHealth { targets @0 :List(Json.KeyValue); }   # "tcp 10.0.0.2 80" -> online or offline

struct NetworkFinding {
  subject @0 :Text;   # the URL of a network or an instance
  check   @1 :Text;   # nic, bridge, firewall, foreign-firewall, forwarding, nat, dhcp, dns, mtu, overlay, bgp, ovn, chassis, tunnel or gateway
  status  @2 :Text;   # ok, warning or error
  message @3 :Text;
  fix     @4 :List(Text);   # shell commands for the host
}

@0xd3b1f6a48c5e27b9;
# Peers of OVN networks, and the records of the table `ovn`.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::schema");
using Lang = import "languages.capnp";
$Lang.goPackage("network_ovn");
$Lang.goImport("troupe/schema/network_ovn");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("NetworkOvnSchema");
using Json = import "json.capnp";

struct NetworkPeer {
  name          @0 :Text;
  description   @1 :Text;
  targetProject @2 :Text;
  targetNetwork @3 :Text;
  config        @4 :List(Json.KeyValue) $Json.map;
}
struct NetworkPeerPut { description @0 :Text; config @1 :List(Json.KeyValue) $Json.map; }

struct OvnPort {
  # One NIC of an instance, running or not.
  hwaddr    @0 :Text;                  # empty: the instance has not got one yet
  addresses @1 :List(Text);
  options   @2 :List(Json.KeyValue);   # those of the device that OVN needs
  active    @3 :Bool;                  # the NIC exists on `bound`
  bound     @4 :Place;                 # where it was last started
  arriving  @5 :Place;                 # the target of a live migration
  struct Place { member @0 :UInt32; hostName @1 :Text; }
}
struct OvnChassis {
  name    @0 :Text;
  uplinks @1 :List(Text);   # those that work on this member
}

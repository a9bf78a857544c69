@0x8fcf0f27fe892922;
# Network forwards and load balancers.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::schema");
using Lang = import "languages.capnp";
$Lang.goPackage("network_forward");
$Lang.goImport("troupe/schema/network_forward");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("NetworkForwardSchema");
using Json = import "json.capnp";

struct NetworkForwardPort {
  description   @0 :Text;
  protocol      @1 :Text;
  listenPort    @2 :Text;
  targetPort    @3 :Text;
  targetAddress @4 :Text;
}
struct NetworkForward {
  listenAddress @0 :Text;
  description   @1 :Text;
  config        @2 :List(Json.KeyValue) $Json.map;
  ports         @3 :List(NetworkForwardPort);
  member        @4 :UInt32 $Json.hidden;   # the cluster member that listens; 0: OVN does
}
struct NetworkForwardPut {
  description @0 :Text;
  config      @1 :List(Json.KeyValue) $Json.map;
  ports       @2 :List(NetworkForwardPort);
}

struct NetworkLoadBalancerBackend { name @0 :Text; description @1 :Text; targetPort @2 :Text; targetAddress @3 :Text; }
struct NetworkLoadBalancerPort { description @0 :Text; protocol @1 :Text; listenPort @2 :Text; targetBackend @3 :List(Text); }
struct NetworkLoadBalancer {
  listenAddress @0 :Text;
  description   @1 :Text;
  config        @2 :List(Json.KeyValue) $Json.map;
  backends      @3 :List(NetworkLoadBalancerBackend);
  ports         @4 :List(NetworkLoadBalancerPort);
  member        @5 :UInt32 $Json.hidden;
}
struct NetworkLoadBalancerPut {
  description @0 :Text;
  config      @1 :List(Json.KeyValue) $Json.map;
  backends    @2 :List(NetworkLoadBalancerBackend);
  ports       @3 :List(NetworkLoadBalancerPort);
}
struct NetworkLoadBalancerState {
  backendHealth @0 :List(Entry) $Json.map;
  struct Entry { name @0 :Text; backend @1 :Backend; }
  struct Backend { address @0 :Text; ports @1 :List(Port); }
  struct Port { protocol @0 :Text; port @1 :UInt16; status @2 :Text; }   # online, offline or unknown
}

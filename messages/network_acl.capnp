@0xa043dcf5cdcd82f2;
# Network ACLs, address sets, and the decision about one packet.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::schema");
using Lang = import "languages.capnp";
$Lang.goPackage("network_acl");
$Lang.goImport("troupe/schema/network_acl");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("NetworkAclSchema");
using Json = import "json.capnp";

struct NetworkAclRule {
  action          @0 :Text;                  # allow, reject or drop
  source          @1 :Text $Json.omitEmpty;
  destination     @2 :Text $Json.omitEmpty;
  protocol        @3 :Text $Json.omitEmpty;
  sourcePort      @4 :Text $Json.omitEmpty;
  destinationPort @5 :Text $Json.omitEmpty;
  icmpType        @6 :Text $Json.omitEmpty;
  icmpCode        @7 :Text $Json.omitEmpty;
  description     @8 :Text $Json.omitEmpty;
  state           @9 :Text;                  # enabled, disabled or logged
}
struct NetworkAcl {
  name        @0 :Text;
  description @1 :Text;
  egress      @2 :List(NetworkAclRule);
  ingress     @3 :List(NetworkAclRule);
  config      @4 :List(Json.KeyValue) $Json.map;
}
struct NetworkAclPut {
  description @0 :Text;
  egress      @1 :List(NetworkAclRule);
  ingress     @2 :List(NetworkAclRule);
  config      @3 :List(Json.KeyValue) $Json.map;
}
struct NetworkAclLogEntry {
  time     @0 :Int64 $Json.time;
  proto    @1 :Text;
  src      @2 :Text;
  dst      @3 :Text;
  srcPort  @4 :Text $Json.omitEmpty;
  dstPort  @5 :Text $Json.omitEmpty;
  icmpType @6 :Text $Json.omitEmpty;
  icmpCode @7 :Text $Json.omitEmpty;
  action   @8 :Text;
}

struct NetworkAddressSet {
  name        @0 :Text;
  description @1 :Text;
  addresses   @2 :List(Text);
  config      @3 :List(Json.KeyValue) $Json.map;
}
struct NetworkAddressSetPut { description @0 :Text; addresses @1 :List(Text); config @2 :List(Json.KeyValue) $Json.map; }

struct NetworkPacket {
  # The first packet of a connection.
  source          @0 :Text;   # an IP address
  destination     @1 :Text;
  protocol        @2 :Text;   # tcp, udp, icmp4 or icmp6
  sourcePort      @3 :Text;
  destinationPort @4 :Text;
  icmpType        @5 :Text;   # empty: an echo request
  icmpCode        @6 :Text;
}
struct NetworkAclDecision {
  action @0 :Text;            # what happens to the packet
  steps  @1 :List(Step);      # egress, then ingress, as far as they apply
  note   @2 :Text $Json.omitEmpty;   # what happens besides the ACLs, such as a forward
  struct Step {
    direction @0 :Text;
    action    @1 :Text;
    reason    @2 :Text;       # rule, default, baseline or unfiltered
    nic       @3 :Text;       # INSTANCE.DEVICE if that NIC has ACLs of its own
    rules     @4 :List(Match);   # all that match; the first one decides
  }
  struct Match { acl @0 :Text; index @1 :UInt32; rule @2 :NetworkAclRule; }
}

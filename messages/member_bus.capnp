@0xe5b2d7a41c93f608;
# The root of a bus session between two members of a cluster.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::bus");
using Lang = import "languages.capnp";
$Lang.goPackage("member_bus");
$Lang.goImport("troupe/schema/member_bus");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("MemberBusSchema");
using Calls = import "member_calls.capnp";

interface MemberBus {
  reach @0 (type :UInt64, project :Text, through :Text, names :List(Text), applied :UInt64, target :Text,
           binding :import "bus.capnp".Binding, subject :Text)
        -> (handle :Capability);
  # The handle that the client has at its own member, once the tables here have come as far as there.

  call @1 Calls.MemberCall -> Calls.MemberResult;
  # Older releases answer "unimplemented", and get the request over REST.
}

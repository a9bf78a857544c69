@0xd1c6f0a45b93e872;
# The messages that actors exchange within one daemon. They are never stored or sent to a client, so they may change
# freely. Each has a C++ type that names its reply, and the descriptors that travel beside it: see
# actors/messaging/command.hpp.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::mail");
using Json = import "json.capnp";

# ---- resources

struct ChangeResource {
  enum Verb { create @0; update @1; patch @2; rename @3; remove @4; }
  type     @0 :Text;          # of messages/resource_kinds.cpp
  verb     @1 :Verb;
  names    @2 :List(Text);    # of its ancestors and, unless it is created, its own
  newName  @3 :Text;
  etag     @4 :Text;
  body     @5 :AnyPointer;    # the kind's Post or Put
  given    @6 :List(Text);    # patch: the JSON names of the fields that count; null: those that are set
  ofMember @7 :Bool;          # the request names this cluster member, and includes its own keys
  recovers @8 :Bool;          # create: what is left of it on the host is adopted
}

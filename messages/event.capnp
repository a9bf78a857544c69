@0x959a80a980c7b89b;
# What happened. Committed together with the change it tells of; (epoch, member, seq) is dense.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::schema");
using Lang = import "languages.capnp";
$Lang.goPackage("event");
$Lang.goImport("troupe/schema/event");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("EventSchema");
using Json = import "json.capnp";
using Principal = import "principal.capnp".Principal;

struct Event {
  enum Type { lifecycle @0; operation @1; logging @2; security @3; }
  enum Level { debug @0; info @1; warning @2; error @3; }
  epoch    @0 :UInt32;           # grows when a log is started anew
  member   @1 :Text;             # the server's name
  seq      @2 :UInt64;           # assigned by the store, starts at 1, no holes
  time     @3 :Int64;            # nanoseconds since the epoch
  type     @4 :Type;
  level    @5 :Level = info;
  project  @6 :Text;             # empty: concerns the server
  kind     @7 :Text;             # "instance", "network", ...
  entity   @8 :Text;             # the thing's name
  action   @9 :Text;             # lifecycle: "instance-started"; operation: its status
  source   @10 :Text;            # "/1.0/instances/c1"
  context  @11 :List(Json.KeyValue);
  requestor @12 :Principal;
  metadata @13 :Text;            # operation: the Operation object as JSON; logging, security: the object
  operation @14 :Text;           # id of the operation that brought it about, or whose own event it is
  # In a cluster each member's log has the events of all members.
  origin   @15 :UInt32;          # id of the member on which it happened; 0: on a server without a cluster
  number   @16 :UInt64;          # among the events of that member: starts at 1, no holes, the same in every log
  location @17 :Text;            # that member's name at the time
  originCursor @18 :Text;        # its cursor in that member's log; empty in that log itself
  changes  @19 :List(FieldChange);   # only for readers that may view the resource
  ancestors @20 :List(Text);     # lifecycle: the operations of which `operation` is a part
  resourceId @21 :Text;          # lifecycle: of the resource at `source`
  resourceVersion @22 :UInt64;   # after the change
  parentId @23 :Text;            # of the resource that it is a part of, such as the instance of a snapshot
}

struct FieldChange {
  path       @0 :List(Text);             # ["config", "limits.memory"], ["devices", "root", "size"], ["profiles"]
  old        @1 :Text $Json.raw;         # null: it was not set
  new        @2 :Text $Json.raw;
  redacted   @3 :Bool $Json.omitEmpty;   # a secret, or too long: a value that is set is "[redacted]"
  memberOnly @4 :Bool $Json.omitEmpty;   # the key is specific to the cluster member of the event
  drift      @5 :Bool $Json.omitEmpty;   # in a plan: `old` is not what the last apply has left
}

struct EventType {
  # One action of lifecycle events.
  action      @0 :Text;
  subject     @1 :Text;          # "*.instance.*.started"
  description @2 :Text;
  context     @3 :List(Field);
  struct Field {
    name @0 :Text;
    type @1 :Text;               # string, integer or list. In `Event.context`, the last two are JSON
  }
}

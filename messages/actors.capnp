@0x9c4e71d2b8a03f65;
# What administrators see of the daemon's actors.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::schema");
using Lang = import "languages.capnp";
$Lang.goPackage("actors");
$Lang.goImport("troupe/schema/actors");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("ActorsSchema");
using Json = import "json.capnp";

struct Actor {
  id         @0 :Text;     # "pools", "instance/default/c1"
  parent     @1 :Text;     # its supervisor; empty for "root"
  mailbox    @2 :UInt64;   # messages that wait or are being handled
  handled    @3 :UInt64;
  busyNs     @4 :UInt64;
  restarts   @5 :UInt64;
  waitingFor @6 :Text;     # the actor that has its oldest unanswered request
}

struct TracedMessage {
  enum Kind { request @0; reply @1; notice @2; }
  time       @0 :Int64 $Json.time;   # when it had been handled
  from       @1 :Text;               # empty: a thread or timer, not an actor
  to         @2 :Text;
  kind       @3 :Kind;
  message    @4 :Text;
  waitNs     @5 :UInt64;             # in the mailbox
  handlingNs @6 :UInt64;
  body       @7 :Text $Json.raw;     # JSON; texts that could be secret are replaced by "***"
  error      @8 :Text;               # the code of a failed request
  dropped    @9 :UInt64;             # messages before this one that the reader was too slow for
}

@0x8b87ff2d3256b5c8;
# The guard of a move to another server (actors/instances/move_guard.hpp).

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::mail");
using Lang = import "languages.capnp";
$Lang.goPackage("move_guard");
$Lang.goImport("troupe/schema/move_guard");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("MoveGuardSchema");

struct MoveBegan {
  operation    @0 :Text;
  sent         @1 :List(Text);
  target       @2 :UInt64;       # the ID of the instance there; 0: that server does not report it
  isRefresh    @3 :Bool;
  mayPause     @4 :Bool;
  followsGuest @5 :Bool;         # the transfer ends the guest, and has all that it wrote
}
struct MoveEnded { operation @0 :Text; succeeded @1 :Bool; }

struct MoveGuard {
  # Stored in table::meta.
  operation   @0 :Text;          # the transfer
  target      @1 :UInt64;
  sent        @2 :List(Text);
  beganAt     @3 :Int64;
  until       @4 :Int64;         # 0: the transfer runs
  isPaused    @5 :Bool;          # by the move
  resumeAt    @6 :Int64;
  keptRunning @7 :Bool;          # the guest may have written since the copy began
  files       @8 :UInt64;        # their digest before the copy; 0: unknown
  change      @9 :Text;          # that the deletion would lose
  hasRefused  @10 :Bool;
}

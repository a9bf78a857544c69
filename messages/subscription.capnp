@0xb1f4a2d07c9be653;
# A durable subscription: what a named reader wants of the event log, and how far it has got.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::schema");
using Lang = import "languages.capnp";
$Lang.goPackage("subscription");
$Lang.goImport("troupe/schema/subscription");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("SubscriptionSchema");
using Event = import "event.capnp".Event;

struct DurableSubscription {
  name           @0 :Text;
  subjects       @1 :List(Text);
  types          @2 :List(Text);
  leastLevel     @3 :Event.Level;
  operation      @4 :Text;
  principal      @5 :Text;
  epoch          @6 :UInt32;          # the cursor: everything up to and with it is acknowledged
  member         @7 :Text;
  seq            @8 :UInt64;
  createdAt      @9 :Int64;
  acknowledgedAt @10 :Int64;
  owner          @11 :Text;           # user name of who made it
  # In a cluster: see actors/events/shared_subscriptions.hpp.
  position       @12 :Text;           # at least these events are acknowledged
  shared         @13 :Bool;           # of a member's own record: the cluster has had a copy
  holder         @14 :UInt32;         # of the cluster's copy: the member that serves the subscription
  connected      @15 :Bool;           # of the cluster's copy: it has a reader
  projectId      @16 :Text;           # of the project that it belongs to; empty: it belongs to the server
}

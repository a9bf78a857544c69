@0xc3b1f0a47d92e615;
# What a replication job knows of an instance or volume that it has created. No request can change it.
using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::schema");
using Lang = import "languages.capnp";
$Lang.goPackage("replica");
$Lang.goImport("troupe/schema/replica");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("ReplicaSchema");

struct ReplicaState {
  job           @0 :Text;
  self          @1 :Text;    # the replica's own ID, which does not fit a copy of its record
  origin        @2 :Text;    # distinguishes its source from namesakes, also on LXD
  sourceId      @3 :Text;
  sourceServer  @4 :Text;    # changes when the source is reinstalled
  status        @5 :Text;    # of the source instance
  updatedAt     @6 :Int64;
  testedAt      @7 :Int64;
  sourceDeleted @8 :Bool;
  failedOver    @9 :Bool;
}

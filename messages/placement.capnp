@0xc5b1e7a93d4f8a26;
# Placement groups, the load of cluster members, and rebalancing.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::schema");
using Lang = import "languages.capnp";
$Lang.goPackage("placement");
$Lang.goImport("troupe/schema/placement");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("PlacementSchema");
using Json = import "json.capnp";

struct PlacementGroup {
  name        @0 :Text;
  description @1 :Text;
  config      @2 :List(Json.KeyValue) $Json.map;
}
struct PlacementGroupPut { description @0 :Text; config @1 :List(Json.KeyValue) $Json.map; }

struct Reservation {
  # The sum of the limits of a member's instances. Replicated (actors/cluster/placement_records.hpp).
  memory        @0 :Int64;                # bytes
  memoryPercent @1 :Int64;                # of the host's
  cpus          @2 :Int64;
  disks         @3 :List(Disk);
  struct Disk { pool @0 :Text; size @1 :Int64; }
}

struct MemberLoad {
  # What a member has measured of its host. Replicated, without `instances`.
  memory      @0 :Amount;                 # bytes
  cpu         @1 :Amount;                 # thousandths of a CPU
  pools       @2 :List(Pool);             # those that are not shared
  cpuFeatures @3 :Text;                   # the vendor and the flags, sorted and separated by spaces
  devices     @4 :List(Text);             # "kvm", and "TYPE VENDOR:PRODUCT" for GPUs and USB devices
  instances   @5 :List(Instance);         # those that run
  struct Amount { total @0 :Int64; used @1 :Int64; }
  struct Pool { name @0 :Text; space @1 :Amount; }
  struct Instance { key @0 :Text; memory @1 :Int64; cpu @2 :Int64; }
}

struct RebalancePost {
  batch     @0 :UInt32;                   # 0: cluster.rebalance.batch
  threshold @1 :UInt32;                   # 0: cluster.rebalance.threshold
}
struct RebalancePlan {
  imbalanceBefore @0 :Float64;            # the standard deviation of the members' loads, in percentage points
  imbalanceAfter  @1 :Float64;
  moves           @2 :List(Move);
  members         @3 :List(Member);
  unmovable       @4 :List(Unmovable);
  struct Move {
    project @0 :Text;
    name    @1 :Text;
    from    @2 :Text;
    to      @3 :Text;
    live    @4 :Bool;                     # false: the instance restarts
    reason  @5 :Text;
    gain    @6 :Float64;                  # by how much the imbalance falls
  }
  struct Load { memory @0 :Float64; cpu @1 :Float64; reservedMemory @2 :Float64; }   # percent
  struct Member { name @0 :Text; before @1 :Load; after @2 :Load; }
  struct Unmovable { reason @0 :Text; instances @1 :UInt32; }   # running instances that the plan may not move
}

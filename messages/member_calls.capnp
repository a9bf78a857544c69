@0x86ea04aba8dd2ba9;
# What a member of a cluster asks of another member for its own work, such as a move (actors/messaging/member_calls.hpp).

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::schema");
using Lang = import "languages.capnp";
$Lang.goPackage("member_calls");
$Lang.goImport("troupe/schema/member_calls");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("MemberCallsSchema");
using Cloud = import "cloud.capnp";
using Clu = import "cluster.capnp";
using Inst = import "instance.capnp";
using Json = import "json.capnp";
using Plc = import "placement.capnp";
using Stor = import "storage.capnp";
using Error = import "error.capnp".Error;

struct MemberRequest {
  name @0 :Text;   # of the operation, instance, custom volume, pool, network or member
  pool @1 :Text;   # of a custom volume
  repliesFailure @25 :Bool;   # awaitOperation: the failure of the operation is in the reply
  member @37 :Text;   # the receiver's name, for prepare, changeConfig and createInstance
  union {
    # These are answered when they are done.
    awaitOperation  @2 :Void;                  # without repliesFailure, fails with backend_failed unless it succeeds
    cancelOperation @3 :Void;
    isRunning       @4 :Void;
    allowDeletion   @5 :Void;                  # clears security.protection.delete
    catchUp         @6 :Text;                  # the URL of what the host must match; empty: everything
    recoverVolumes  @7 :Void;                  # creates the records of the volumes that have none
    handOverVote    @8 :Void;                  # to the leader, before the sender shuts down
    health          @9 :Void;
    measureLoad     @24 :Void;                 # of the host and of each running instance
    inventory       @26 :List(Text);           # with these disks beside the physical ones
    unavailablePools @27 :Void;
    exitStatus      @28 :Void;                 # of the operation of a command
    prepare :group { isNetwork @29 :Bool; type @30 :Text; config @31 :List(Json.KeyValue); }   # the receiver's own keys
    changeConfig    @32 :List(Json.KeyValue);  # patches the server's keys
    removeMember    @33 :Bool;                 # true: by force

    # These begin an operation.
    changeState     @10 :Inst.ChangeInstanceState;
    updateInstance  @11 :Inst.UpdateInstance;
    renameInstance  @12 :Inst.RenameInstance;  # another name, pool or project
    deleteInstance  @13 :Void;
    takeOver        @14 :Clu.InstanceTakeover;
    moveInstance :group { to @15 :Text; live @16 :Bool; }   # members by name, as in the next
    moveVolume   :group { to @17 :Text; from @18 :Text; }
    arrive          @19 :Clu.InstanceArrival;  # with `pool`: of a custom volume
    receiveCopy     @20 :Stor.VolumesPost;
    sendInstance    @21 :Inst.RenameInstance;
    sendVolume   :group { post @22 :Stor.VolumePost; snapshot @23 :Text; }
    changeMemberState @34 :Clu.ClusterMemberStatePost;
    createInstance  @35 :Inst.CreateInstance;
    runCommand      @36 :Inst.ExecInstance;    # without streams
  }
}

struct MemberReply {
  operation @0 :Text;                           # the id of the one that has begun
  secrets   @1 :List(Json.KeyValue);            # of its streams, if it waits for a sender
  isRunning @2 :Bool;
  health    @3 :Clu.ClusterHealth;
  load      @4 :Plc.MemberLoad;
  failure   @5 :Error;                          # of the awaited operation
  inventory @6 :Cloud.CloudInventory;
  pools     @7 :List(Text);
  exitStatus @8 :Int32 = -1;
  address   @9 :Text;                           # for those streams; empty: the member's usual one
}

struct MemberCall {
  request @0 :MemberRequest;
  project @1 :Text;
  caller  @2 :Clu.InstanceMove.Caller;          # whose permissions the request needs
  uid     @3 :UInt32;                           # the caller's
  parent  @4 :Text;                             # the operation that the request is a part of
  applied @5 :UInt64;                           # the receiver first applies the cluster's log up to this entry
  ancestors @6 :List(Text);                     # of the parent
}

struct MemberResult {
  union {
    reply   @0 :MemberReply;
    failure @1 :Error;
  }
  applied @2 :UInt64;                           # the sender applies the cluster's log up to this entry before it goes on
  events  @3 :UInt64;                           # and waits for this many of the receiver's events
}

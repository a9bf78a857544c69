@0xd3a7c51e9b04f862;
# Clusters: their members and groups, what clients ask of them, and what members tell each other.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::schema");
using Lang = import "languages.capnp";
$Lang.goPackage("cluster");
$Lang.goImport("troupe/schema/cluster");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("ClusterSchema");
using Json = import "json.capnp";

struct MemberSpec {
  # Replicated, under the member's location (actors/records/members.hpp).
  enum State { joining @0; active @1; evacuating @2; evacuated @3; restoring @4; leaving @5; }
  id            @0 :UInt32;               # never reused
  name          @1 :Text;
  address       @2 :Text;                 # IP:PORT
  fingerprint   @3 :Text;                 # of the certificate that it shows to other members
  architecture  @4 :Text;
  description   @5 :Text;
  failureDomain @6 :Text;
  groups        @8 :List(Text);
  config        @9 :List(Json.KeyValue);
  state        @10 :State;
  offlineSince @11 :Int64;                # when the leader heard from it last; 0: it is online
  version      @12 :Text;                 # of its daemon
  format        @7 :UInt32;               # of cluster.mdb: the newest that its daemon knows
  witness      @13 :Bool;                 # it only votes, and has no instances, pools, networks or images
  ovnChassis   @14 :Bool;                 # the role ovn-chassis
  cpuFeatures  @15 :List(Text);           # that a VM can have there; reported only while one of its groups needs them
}

struct MemberGroup { description @0 :Text; config @1 :List(Json.KeyValue); }
struct MemberPart {
  type     @0 :Text;
  config   @1 :List(Json.KeyValue);
  restored @2 :Bool;                      # from a backup: the member may still have the pool or network, without a record
}

struct Invitation {
  # A join token that has not been used, or a server that has given the trust password. Replicated, under the name of the future member.
  secretHash  @0 :Text;
  expiresAt   @1 :Int64;                  # 0: never
  operation   @2 :Text;                   # by which clients list and revoke it; empty: there is no token
  shownBy     @3 :Text;                   # fingerprint of the server that has shown the secret; it alone can join now
}

struct Lease {
  # A member's right to run instances on shared storage. Replicated, under its location.
  renewal @0 :UInt64;                     # grows with each
  seconds @1 :UInt32;                     # for which it holds after each
  revoked @2 :Bool;                       # it has run out: other members may take those instances over
  unfencedPools @3 :List(Text);           # the member could still write to these after the lease has run out
}

struct InstanceMove {
  # A move between members that has not ended. Replicated (actors/records/move_records.hpp).
  enum Phase { copying @0; stopping @1; transferring @2; starting @3; changing @4; }
  project    @0 :Text;
  name       @1 :Text;
  instance   @2 :UInt64;                  # its id; 0 while it is being copied
  from       @3 :UInt32;                  # this member advances the move, or the leader while it is offline
  to         @4 :UInt32;
  phase      @5 :Phase;
  operation  @6 :Text;                    # the move, copy or evacuation that it belongs to
  live       @7 :Bool;
  starts     @8 :Bool;                    # the instance is to run afterwards, wherever it is then
  isCopy     @9 :Bool;                    # it was created for this move, and is deleted if the move fails
  changes   @10 :Text;                    # JSON: the name, pool or project that it gets afterwards; empty: none
  caller    @11 :Caller;                  # whose permissions those changes need
  resumed   @12 :UInt8;                   # how often
  failure   @13 :Text;                    # why the transfer failed
  stopsLate @14 :Bool;                    # the running container is stopped during the transfer, not before it
  struct Caller { username @0 :Text; protocol @1 :Text; address @2 :Text; level @3 :Text; projects @4 :List(Text); groups @5 :List(Text); }
}

struct ClusterBackup {
  # The replicated tables at one moment (actors/cluster/backup_file.hpp).
  format    @0 :UInt32;                   # of cluster.mdb
  createdAt @1 :Int64;
  records   @2 :List(Record);
  struct Record { table @0 :Text; key @1 :Data; value @2 :Data; }
}

struct KeyPair { certificate @0 :Text; key @1 :Text; }

struct Peers {
  # How members are reached, for a member whose tables do not say it yet.
  members @0 :List(Peer);
  applied @1 :UInt64;                     # the entry of the cluster's log at which this was true
  removed @2 :Bool;                       # the server that asked is no member any more
  struct Peer { id @0 :UInt32; name @1 :Text; address @2 :Text; fingerprint @3 :Text; }
}

# ---- requests and answers of clients

struct ClusterMemberConfigKey { entity @0 :Text; name @1 :Text; key @2 :Text; value @3 :Text; description @4 :Text; }
struct Cluster { serverName @0 :Text; enabled @1 :Bool; memberConfig @2 :List(ClusterMemberConfigKey); }
struct ClusterPut {
  serverName         @0 :Text;
  enabled            @1 :Bool;
  memberConfig       @2 :List(ClusterMemberConfigKey);
  clusterAddress     @3 :Text;
  clusterCertificate @4 :Text;
  serverAddress      @5 :Text;
  clusterPassword    @6 :Text;
  clusterToken       @7 :Text;
  witness            @8 :Bool;
}
struct ClusterMember {
  serverName    @0 :Text;
  url           @1 :Text;
  database      @2 :Bool;
  status        @3 :Text;
  message       @4 :Text;
  architecture  @5 :Text;
  roles         @6 :List(Text);
  failureDomain @7 :Text;
  description   @8 :Text;
  config        @9 :List(Json.KeyValue) $Json.map;
  groups       @10 :List(Text);
  version      @11 :Text;
}
struct ClusterMemberPut {
  roles         @0 :List(Text);
  failureDomain @1 :Text;
  description   @2 :Text;
  config        @3 :List(Json.KeyValue) $Json.map;
  groups        @4 :List(Text);
}
struct ClusterJoinToken { serverName @0 :Text; fingerprint @1 :Text; addresses @2 :List(Text); secret @3 :Text; expiresAt @4 :Text; }
struct ClusterMemberPost { serverName @0 :Text; }
struct ClusterMemberStatePost { action @0 :Text; mode @1 :Text; }
struct ClusterCertificatePut { clusterCertificate @0 :Text; clusterCertificateKey @1 :Text; }
struct ClusterGroup {
  name        @0 :Text;
  description @1 :Text;
  members     @2 :List(Text);
  config      @3 :List(Json.KeyValue) $Json.map;
  cpuFeatures @4 :List(Text) $Json.omitEmpty;   # of its common CPU model; ignored in requests
}
struct Placement {
  chosen  @0 :Text;                       # empty: no member would get the instance
  members @1 :List(Candidate);
  struct Candidate {
    name      @0 :Text;
    eligible  @1 :Bool;
    instances @2 :UInt32;
    reason    @3 :Text;
    scored    @4 :Bool;                   # the member has reported its load, and the client may view it
    score     @5 :Float64;                # the weighted mean of the next three; lower is better
    memory    @6 :Float64;                # the load with the instance, in percent
    cpu       @7 :Float64;
    disk      @8 :Float64;
  }
}

struct ClusterAddresses { addresses @0 :List(Json.KeyValue) $Json.map; }   # member's name -> IP or IP:PORT
struct ClusterHealth {
  status               @0 :Text;          # healthy, degraded or no-quorum
  leader               @1 :Text;
  voters               @2 :UInt32;
  quorumMargin         @3 :Int32;         # how many more voters can fail; negative: there is no quorum
  certificateExpiresAt @4 :Int64 $Json.time;
  members              @5 :List(Member);
  problems             @6 :List(Problem);
  struct Member {
    name        @0 :Text;
    address     @1 :Text;
    online      @2 :Bool;
    voter       @3 :Bool;
    measured    @4 :Bool;                 # the next two are known: the leader has answered, and hears from this member
    lag         @5 :UInt64;               # log entries that the leader has applied and this member has not
    clockSkewMs @6 :Int64;                # its clock minus the leader's
    joining     @7 :Bool;                 # it was admitted, but has not completed its join
  }
  struct Problem { type @0 :Text; member @1 :Text; message @2 :Text; }
}

struct ClusterRecovery { confirm @0 :Bool $Json.secret; reachable @1 :List(Text); lost @2 :List(Text); }

# ---- between members

struct JoinRequest {
  secret       @0 :Text;
  name         @1 :Text;
  address      @2 :Text;
  fingerprint  @3 :Text;
  architecture @4 :Text;
  version      @5 :Text;
  format       @6 :UInt32;
  memberConfig @7 :List(ClusterMemberConfigKey);
}
struct JoinAnswer { id @0 :UInt32; peers @1 :Peers; events @2 :List(EventCount); }

struct LogPosition { term @0 :UInt64; last @1 :UInt64; hasLeader @2 :Bool; }
struct InstanceArrival {
  name @0 :Text;
  mark @1 :Text;
  live @2 :Bool;
  lastUsedAt @3 :Int64;
  shared @4 :Bool;   # the volumes are on a shared pool, and are taken instead of received
  disks @5 :List(Text);   # devices whose custom volumes are sent with the running VM
  handedOver @6 :List(Text);   # shared pools: the running VM keeps its disks on these
}
struct InstanceTakeover { name @0 :Text; stopped @1 :Bool; }   # stopped: it is not started, even if it was running

struct EventCount { origin @0 :UInt32; number @1 :UInt64; }

struct NewsMessage {
  union {
    want :group {                         # answered once, as soon as there is something
      has   @0 :List(EventCount);
      after @1 :UInt64;                   # `upTo` of the last answer; 0: there was none
      used  @6 :UInt64;                   # the highest number of the receiver's own events that any member has
    }
    news :group {
      applied    @2 :UInt64;              # the events tell of changes up to this entry of the cluster's log
      upTo       @3 :UInt64;              # in the sender's event log
      events     @4 :List(Data);
      operations @5 :List(Data);          # the records of the operations that the events tell of
    }
  }
}

struct Measures {
  # The states of a member's instances, or the wish for them.
  enum Kind { wish @0; begun @1; done @2; }
  kind      @0 :Kind;
  events    @1 :UInt64;                   # how many of its own the member had when it began to measure
  instances @2 :List(Instance);
  struct Instance { key @0 :Text; state @1 :Data; }
}

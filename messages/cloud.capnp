@0xb91c6f2ad04e7358;
# A cloud: a cluster whose members run Ceph and OVN. backends/cloud/cloud_model.hpp has these structs as C++ values.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::schema");
using Lang = import "languages.capnp";
$Lang.goPackage("cloud");
$Lang.goImport("troupe/schema/cloud");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("CloudSchema");
using Clu = import "cluster.capnp";
using Json = import "json.capnp";

# ---- what a server has

struct CloudInventory {
  name           @0 :Text;                # the member's name, or the host name
  version        @1 :Text;
  httpsAddress   @2 :Text;                # its core.https_address
  joinRefusal    @3 :Text;                # why it cannot join a cluster; empty: it can
  replaced       @4 :List(Text);          # the pools, networks and images that a join would delete
  kernelDatapath @5 :Bool;                # the kernel has Open vSwitch's module
  components     @6 :List(Component);
  disks          @7 :List(Disk);
  interfaces     @8 :List(Interface);
  struct Component { name @0 :Text; version @1 :Text; problem @2 :Text; }   # such as ceph, ovn, zfs or encryption
  struct Disk {
    path       @0 :Text;
    aliases    @1 :List(Text);            # other paths of it, a stable one first
    identity   @2 :Text;                  # differs if the path leads to another disk later
    size       @3 :UInt64;
    contents   @4 :Text;                  # empty: it is blank
    problem    @5 :Text;                  # why it cannot be used, even if it is wiped
    properties @6 :List(Json.KeyValue) $Json.map;   # for filters
  }
  struct Interface {
    name      @0 :Text;
    kind      @1 :Text;                   # bridge, bond, vlan and so on; empty: physical
    carrier   @2 :Bool;
    addresses @3 :List(Text);             # global ones, in CIDR notation
    problem   @4 :Text;                   # why it cannot be used
  }
}

# ---- requests

struct CloudDiskChoice { path @0 :Text; wipe @1 :Bool; encrypt @2 :Bool; deviceClass @3 :Text; }
struct CloudDiskFilter {
  find @0 :Text; findMin @1 :UInt32; findMax @2 :UInt32; wipe @3 :Bool; encrypt @4 :Bool; deviceClass @5 :Text;
}
struct CloudServer {
  name      @0 :Text;
  address   @1 :Text;                     # IP or IP:PORT; not needed for a member
  uplink    @2 :Text;                     # the interface of the network
  underlay  @3 :Text;                     # the address of OVN's tunnels; default: `address`
  localDisk @4 :CloudDiskChoice;
  cephDisks @5 :List(CloudDiskChoice);
}
struct CloudSetup {
  servers         @0 :List(CloudServer);
  localFilters    @1 :List(CloudDiskFilter);   # for the servers that name no disk
  cephFilters     @2 :List(CloudDiskFilter);
  ceph            @3 :Ceph;
  network         @4 :Network;
  skipGatewayTest @5 :Bool;
  struct Ceph { cephfs @0 :Bool; publicNetwork @1 :Text; internalNetwork @2 :Text; }
  struct Network {
    type        @0 :Text;                 # ovn, direct or fan
    vlan        @1 :Text;
    ipv4Gateway @2 :Text;
    ipv4Range   @3 :Text;
    ipv6Gateway @4 :Text;
    dnsServers  @5 :Text;
  }
}
struct CloudPost {
  action      @0 :Text;                   # see docs/how-to/cloud.md
  setup       @1 :CloudSetup;             # init and add
  inventories @2 :List(CloudInventory);   # of the servers that are not members yet
  member      @3 :Text;
  disks       @4 :List(CloudDiskChoice);
  force       @5 :Bool;
  skipInstall @6 :Bool;                   # upgrade
  replaces    @7 :Text;                   # the plan of add: as if this member were removed
  keepDisks   @8 :Bool;                   # remove, and the plan of add: a new server takes over the member's OSDs
  service     @9 :Text;                   # add-service: ceph, cephfs or ovn
  pool       @10 :Text;                   # set-pool
  deviceClass @11 :Text;
}

# ---- replies

struct CloudPlan {
  steps    @0 :List(Text);
  notes    @1 :List(Text);
  problems @2 :List(Text);                # the request is refused if there is any
  joins    @3 :List(Join);
  consequences @4 :List(import "operation.capnp".Consequence);
  digest   @5 :Text;
  struct Join { name @0 :Text; address @1 :Text; memberConfig @2 :List(Clu.ClusterMemberConfigKey); }
}

struct Cloud {
  state      @0 :Text;                    # none, creating, ready, stopped or undoing
  setup      @1 :CloudSetup;              # as it was given to init
  operation  @2 :Text;                    # the id of the one that is changing the cloud
  cephHealth @3 :Text;                    # empty: there is no Ceph
  cephBytes  @4 :UInt64;
  cephUsed   @5 :UInt64;
  members    @6 :List(Member);
  problems   @7 :List(Text);
  recovery   @8 :Recovery;
  struct Recovery { copies @0 :UInt64; pending @1 :UInt64; bytesPerSecond @2 :UInt64; }   # copies of Ceph's objects
  struct Member {
    name     @0 :Text;
    address  @1 :Text;
    status   @2 :Text;
    services @3 :List(Text);
    disks    @4 :List(Disk);
    versions @5 :List(Json.KeyValue) $Json.map;
    serviceProblems @6 :List(Json.KeyValue) $Json.map;   # by service
  }
  struct Disk {
    path   @0 :Text;                      # a path that leads to it now, if it is present
    osd    @1 :Int32;                     # -1 until it has a number
    state  @2 :Text;
    device @3 :Text;                      # the kernel's name, such as /dev/sdb; empty: its label was not found
    serial @4 :Text;
    problem @5 :Text;                     # why it has failed
    deviceClass @6 :Text;
    encrypted @7 :Bool;
    size   @8 :UInt64;                    # 0: unknown
    used   @9 :UInt64;
    smart @10 :Text;                      # passed or failing; empty: unknown
    wear  @11 :Int32 = -1;                # percent of an SSD's endurance; -1: unknown
  }
}

# ---- records of the table `cloud` (actors/cloud/cloud_records.hpp)

struct LossQuery { members @0 :List(Text); failureDomain @1 :Text; }
struct LossForecast {
  # What would happen if these cluster members failed now.
  members        @0 :List(Text);
  databaseQuorum @1 :Bool;
  cloudQuorum    @2 :Bool;                # of the cloud's Ceph monitors and OVN databases; true if there are none
  cephServes     @3 :Bool;                # the cloud's Ceph serves all data; true if there is none
  instances      @4 :List(Instance);
  problems       @5 :List(Text);          # a lost quorum, and running instances that should fail over and would not
  struct Instance {
    project @0 :Text;
    name    @1 :Text;
    member  @2 :Text;
    running @3 :Bool;
    outcome @4 :Text;                     # automatic, manual (by troupe cluster failover), or down
    target  @5 :Text;
    reason  @6 :Text;                     # unless it is automatic
  }
}

struct CloudSpec {
  enum State { creating @0; ready @1; stopped @2; undoing @3; }
  state        @0 :State;
  id           @1 :Text;                  # also Ceph's fsid
  setup        @2 :CloudSetup;
  hasCeph      @3 :Bool;
  userspace    @4 :Bool;                  # Open vSwitch forwards in user space
  localDriver  @5 :Text;                  # of the pool `local`; empty: there is none
  serial       @6 :UInt32;                # the last one of CloudMember.controlSerial
  crushType    @7 :Text;                  # over which Ceph spreads the copies
  replicas     @8 :UInt32;
  crushDomains @9 :List(Json.KeyValue) $Json.map;   # host -> failure domain, as Ceph has them
  hostBridge  @10 :Text;                  # of a direct network, if all members have it; else the network is a macvlan
  planned     @11 :List(CloudMember);     # servers that are being added
  origin      @12 :Origin;
  stoppedInstances @13 :List(Text);       # by the shutdown, as PROJECT/NAME
  healingThreshold @14 :Text;             # before the shutdown
  hadNoout    @15 :Bool;                  # the same
  adding      @16 :Text;                  # the service that is being added
  upgrading   @17 :Bool;                  # the services are being restarted for an upgrade
  upgradeSetsNoout @18 :Bool;
  recoveries  @19 :UInt32;                # how often the monitors and databases were rebuilt from one member
  loweredPools @20 :List(Text);           # OSD pools whose min_size a recovery has lowered from 2 to 1
  struct Origin {
    # What an undo restores.
    wasClustered @0 :Bool;
    config       @1 :List(Json.KeyValue) $Json.map;
    devices      @2 :List(Json.Device) $Json.map;   # of the default profile
    created      @3 :List(Text);          # URLs, each noted before it is created
    httpsAddress @4 :Text;                # of the server that founds the cluster
  }
}

struct CloudSecrets { monitorKey @0 :Text; adminKey @1 :Text; certificate @2 :Text; key @3 :Text; }

struct CloudMember {
  # What one member is to run. The record outlives the member until its services are removed from Ceph and OVN.
  enum Control { none @0; founding @1; joining @2; active @3; retiring @4; }
  enum Power { running @0; unmounted @1; drained @2; stopped @3; }   # each stops more than the one before
  id              @0 :UInt32;
  server          @1 :Text;               # its name when it was planned
  serviceName     @2 :Text;               # in Ceph; never reused
  address         @3 :Text;               # of the member: IP:PORT
  cephAddress     @4 :Text;
  underlay        @5 :Text;
  uplink          @6 :Text;
  localDisk       @7 :Disk;
  disks           @8 :List(Disk);
  control         @9 :Control;            # whether it runs a monitor and OVN's databases
  controlSerial  @10 :UInt32;             # names their data, which another term of the role must not reuse
  power          @11 :Power;
  maintenance    @12 :Bool;
  leaving        @13 :Bool;
  released       @14 :Bool;               # it is to delete all that it has of the cloud
  wasMember      @15 :Bool;               # before the cloud
  httpsAddress   @16 :Text;               # before the cloud
  installs       @17 :UInt32;             # raising one of these three requests the action
  controlRestarts @18 :UInt32;
  diskRestarts   @19 :UInt32;
  revision       @20 :UInt32;
  held           @21 :Bool;               # a recovery has stopped its monitor and databases
  inherits       @22 :Bool;               # it founds them again from the data of its last term
  rebootFrom     @23 :Text;               # it reboots while it has this boot ID
  keepsDisks     @24 :Bool;               # after its removal, its OSDs wait for a new server
  struct Disk {
    enum State { creating @0; active @1; draining @2; removed @3; }
    uuid     @0 :Text;
    path     @1 :Text;
    identity @2 :Text;
    wipe     @3 :Bool;
    state    @4 :State;
    encrypt  @5 :Bool;
    deviceClass @6 :Text;
  }
}

struct CloudMemberStatus {
  revision        @0 :UInt32;             # of the CloudMember that it refers to
  problem         @1 :Text;               # empty: the member runs what that record says
  isFatal         @2 :Bool;               # the problem does not end by itself
  osds            @3 :List(Osd);
  chassis         @4 :Text;
  versions        @5 :List(Json.KeyValue) $Json.map;
  installs        @6 :UInt32;
  installProblem  @7 :Text;
  controlRestarts @8 :UInt32;
  diskRestarts    @9 :UInt32;
  lacksOnlyDisks @10 :Bool;               # all else runs, and `problem` is that of a failed disk
  services       @11 :List(Json.KeyValue) $Json.map;   # the problems by service; older releases have only `problem`
  bootId         @12 :Text;
  storeVersion   @13 :UInt64;             # while it is held: higher is newer; 0: it has no usable data
  recoveries     @14 :UInt32;
  databaseServer @15 :Text;               # the version of the ovsdb-server that runs
  struct Osd {
    uuid @0 :Text; number @1 :Int32; device @2 :Text; serial @3 :Text;
    problem @4 :Text;                     # the disk has failed: it is missing, or its OSD keeps exiting
    smart @5 :Text; wear @6 :Int32 = -1;
  }
}

struct CloudJob {
  operation @0 :Text;
  request   @1 :CloudPost;
  members   @2 :List(UInt32);             # that it works on
  done      @3 :List(Text);               # the ids of its completed steps
  disks     @4 :List(CloudMember.Disk);   # that it adds or removes
  isLost    @5 :Bool;                     # the member that it removes is offline, or the quorum that it recovers is lost
  planned   @6 :List(CloudMember);        # add-service: the disks and interfaces of each member
}

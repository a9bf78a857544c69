@0xea9fdbd9e79e7422;
# The state of the whole server or cluster, and the past usage of resources.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::schema");
using Lang = import "languages.capnp";
$Lang.goPackage("overview");
$Lang.goImport("troupe/schema/overview");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("OverviewSchema");
using Json = import "json.capnp";

struct Overview {
  instances @0 :InstanceCounts;
  members   @1 :List(Member);    # one entry without a cluster; none for a client that may not view resources
  pools     @2 :List(Pool);      # the sums over all members
  projects  @3 :List(Project);
  attention @4 :List(Issue);     # the most severe first
  moreIssues @5 :UInt32;         # left out of `attention`

  struct InstanceCounts { total @0 :UInt32; running @1 :UInt32; stopped @2 :UInt32; frozen @3 :UInt32; other @4 :UInt32; }
  struct Amount {
    used     @0 :Int64;
    reserved @1 :Int64;          # the sum of the instances' limits
    total    @2 :Int64;          # 0: unknown
  }
  struct Member {
    name      @0 :Text;
    status    @1 :Text;          # Online, Offline or Evacuated
    instances @2 :InstanceCounts;
    cpu       @3 :Amount;        # thousandths of a CPU; `used` is the load average of five minutes
    memory    @4 :Amount;        # bytes
    pools     @5 :List(Pool);    # those that are not shared
  }
  struct Pool { name @0 :Text; driver @1 :Text; space @2 :Amount; }
  struct Project {
    name      @0 :Text;
    instances @1 :InstanceCounts;
    limits    @2 :List(Limit);   # those that are set
  }
  struct Limit { name @0 :Text; limit @1 :Int64; usage @2 :UInt64; }
  struct Issue {
    type     @0 :Text;           # start-failed, instance-error, pool-full, job-failed, no-backup or warning
    severity @1 :Text;           # high, moderate or low
    message  @2 :Text;
    url      @3 :Text;           # of the resource
  }
}

struct BackupStatus {
  # What an instance or custom volume could be restored from.
  project        @0 :Text;
  name           @1 :Text;
  snapshots      @2 :UInt32;
  lastSnapshotAt @3 :Int64 $Json.time;
  backups        @4 :UInt32;     # archives on the server
  backupsSize    @5 :UInt64;     # bytes
  lastBackupAt   @6 :Int64 $Json.time;
  jobs           @7 :List(Text); # the backup jobs that select it; only administrators see their names
  lastJobAt      @8 :Int64 $Json.time;   # of its last backup in a repository
  type           @9 :Text;       # container, virtual-machine or custom
  pool           @10 :Text;      # of a custom volume
  id             @11 :Text;
  state          @12 :Text;      # ok, overdue, pending, damaged, unprotected, or exempt for replicas and ephemeral instances
  replicas       @13 :List(Text);   # SERVER/JOB of each; only for administrators
  lastReplicaAt  @14 :Int64 $Json.time;
  lastTestAt     @15 :Int64 $Json.time;  # the last successful test restore or drill
  uncovered      @16 :List(Text);   # its paths that are in no backup
}

struct UsageHistory {
  range  @0 :Text;               # hour, day, week or year
  step   @1 :UInt32;             # the seconds that a point covers
  from   @2 :Int64;              # seconds since 1970, as are `to` and the times of the points
  to     @3 :Int64;
  points @4 :List(Point);        # oldest first; a step without a sample has no point
  struct Point {
    # The means over one step. A pool has only `space`.
    time            @0 :Int64;
    cpu             @1 :Int64;   # thousandths of a CPU
    memory          @2 :Int64;   # bytes, without the page cache
    networkReceived @3 :Int64;   # bytes per second, as are the next three
    networkSent     @4 :Int64;
    diskRead        @5 :Int64;
    diskWritten     @6 :Int64;
    space           @7 :Int64 $Json.omitEmpty;   # bytes in use
  }
}

@0xa5702f661687d80d;
# Backup jobs and replication jobs.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::schema");
using Json = import "json.capnp";

struct JobSpec {
  name        @0 :Text;
  description @1 :Text;
  config      @2 :List(Json.KeyValue) $Json.map;
  createdAt   @3 :Int64 $Json.time;
}
struct JobsPost { name @0 :Text; description @1 :Text; config @2 :List(Json.KeyValue) $Json.map; }
struct JobPut { description @0 :Text; config @1 :List(Json.KeyValue) $Json.map; }

struct JobResult {                           # of the last run or verification
  endedAt     @0 :Int64 $Json.time;
  succeededAt @1 :Int64 $Json.time;          # the start of the last one that succeeded
  error       @2 :Text;                      # empty: it succeeded
  operation   @3 :Text;
}
struct JobState {                            # on one cluster member; replicated
  location   @0 :Text;
  run        @1 :JobResult;
  verify     @2 :JobResult;
  nextRunAt  @3 :Int64 $Json.time;
  overdue    @4 :Bool;
  repository @5 :Text $Json.hidden;          # a hash of the location at which this member has found the repository
}
struct JobStatePost {
  action    @0 :Text;                        # run; of a backup job also verify, of a replication job also failover
  instances @1 :List(Text);                  # failover: patterns of the replicas; empty: all
  force     @2 :Bool;                        # failover: do not contact the source
}

struct StoredBackup {                        # a snapshot in the restic repository
  id        @0 :Text;
  createdAt @1 :Int64 $Json.time;
  host      @2 :Text;
  job       @3 :Text;
  type      @4 :Text;                        # container, virtual-machine, custom or server
  project   @5 :Text;
  pool      @6 :Text;                        # of a custom volume
  name      @7 :Text;
}
struct StoredBackupPost {                    # what is empty is as in the backup
  name    @0 :Text;
  project @1 :Text;
  pool    @2 :Text;
}

struct RepositoryStep { job @0 :Text; pool @1 :Text; from @2 :Text; }   # the arguments of repository.store

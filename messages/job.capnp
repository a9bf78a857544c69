@0xa5702f661687d80d;
# Backup jobs and replication jobs.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::schema");
using Lang = import "languages.capnp";
$Lang.goPackage("job");
$Lang.goImport("troupe/schema/job");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("JobSchema");
using Json = import "json.capnp";

struct JobSpec {
  name        @0 :Text;
  description @1 :Text;
  config      @2 :List(Json.KeyValue) $Json.map;
  createdAt   @3 :Int64 $Json.time;
}
struct JobsPost { name @0 :Text; description @1 :Text; config @2 :List(Json.KeyValue) $Json.map; }
struct JobPut { description @0 :Text; config @1 :List(Json.KeyValue) $Json.map; }

struct JobResult {                           # of the last run, verification, prune or drill
  endedAt     @0 :Int64 $Json.time;
  succeededAt @1 :Int64 $Json.time;          # the start of the last one that succeeded
  error       @2 :Text;                      # empty: it succeeded
  operation   @3 :Text;
  retryAt     @4 :Int64 $Json.time;          # when a scheduled one that has failed is repeated
  retries     @5 :UInt32;                    # how often it has been repeated
  series      @6 :Text $Json.hidden;         # the operation of its first attempt
}
struct JobState {                            # on one cluster member; replicated
  location   @0 :Text;
  run        @1 :JobResult;
  verify     @2 :JobResult;
  nextRunAt  @3 :Int64 $Json.time;
  overdue    @4 :Bool;
  repository @5 :Text $Json.hidden;          # a hash of the location at which this member has found the repository
  prune      @6 :JobResult;
  drill      @7 :JobResult;
  password   @8 :Text $Json.hidden;          # the last one that has opened the repository
  deletions  @9 :UInt64 $Json.hidden;        # how often this member has deleted backups
  prunedDeletions @10 :UInt64 $Json.hidden;  # the sum of that over all members, when this one last freed space
  hasRecords @11 :Bool $Json.hidden;         # what an older release has stored or replicated has its BackupCoverage or ReplicaState
  receiving  @12 :Text $Json.hidden;         # the key of a new replica that may lack its ReplicaState
  unreplicated @13 :List(Text) $Json.hidden; # the selected instances that had no replica after the last run
}
struct JobStatePost {
  action    @0 :Text;                        # run, drill or end-drill; verify, prune or change-password; failover
  instances @1 :List(Text);                  # failover, drill, run with `overwrite`: patterns of names; empty: all
  force     @2 :Bool;                        # failover: do not contact the source; change-password: lock other servers out
  dryRun    @3 :Bool;                        # run, verify, prune, failover: only check and list the items
  keep      @4 :Bool;                        # drill: leave its project until end-drill
  overwrite @5 :Bool;                        # replication run: earlier copies of the same instances become replicas
  password  @6 :Text;                        # change-password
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
  resourceId @8 :Text;                       # of the instance or volume; empty if it is unknown
  server    @9 :Text;                        # the ID of the server or cluster that has stored it
  own       @10 :Bool;                       # that is this one
  set       @11 :Text;                       # the same for an instance and its volumes from one instant
  pinned    @12 :Bool;
  size      @13 :UInt64;                     # of its files or disk, in bytes; 0: unknown
}
struct StoredBackupPost {                    # what is empty is as in the backup
  name    @0 :Text;
  project @1 :Text;
  pool    @2 :Text;
  profiles     @3 :List(Text);
  config       @4 :List(Json.KeyValue) $Json.map;   # an empty value unsets a key
  devices      @5 :List(Json.Device) $Json.map;     # options to change; with `type`, a whole device
  expanded     @6 :Bool;                     # no profiles, but the settings that they had in the backup
  inPlace      @7 :Bool;                     # replace the data of the instance or volume that was backed up
  noTrash      @8 :Bool;                     # and do not keep its present data in the trash
  withVolumes  @9 :Bool;                     # also the volumes of the same set
  keepIdentity @10 :Bool;                    # it continues the lost original, also under another name
  dryRun       @11 :Bool;
  configuration @12 :Text;                   # a later backup of the configuration, whose settings the instance gets
}

struct StoredBackupPut { pinned @0 :Bool; }

struct StoredFile {
  name       @0 :Text;
  type       @1 :Text;                       # file, dir, symlink, dev, chardev, fifo or socket
  size       @2 :UInt64;
  modifiedAt @3 :Int64 $Json.time;
}

struct BackupCoverage {                      # what one job has of one instance or volume; replicated
  storedAt   @0 :Int64;
  testedAt   @1 :Int64;                      # the last successful test restore
  repository @2 :Text;                       # as in JobState
  series     @3 :Text;                       # as in JobResult
}

struct ReplicaReport {                       # a replication job tells its source which replicas it has
  id       @0 :Text;                         # of the job; a report replaces the earlier one
  name     @1 :Text;                         # SERVER/JOB
  replicas @2 :List(Replica);
  struct Replica { id @0 :Text; updatedAt @1 :Int64 $Json.time; testedAt @2 :Int64 $Json.time; overdueAt @3 :Int64 $Json.time; }
}

struct HookStep { project @0 :Text; name @1 :Text; phase @2 :Text; timeout @3 :Text; }   # the arguments of backup.hook
struct RepositoryStep { job @0 :Text; pool @1 :Text; from @2 :Text; }   # the arguments of repository.store

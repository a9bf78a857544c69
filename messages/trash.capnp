@0xe2d85b7c9a41f063;
# Deleted and overwritten instances and volumes that can still be restored.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::schema");
using Lang = import "languages.capnp";
$Lang.goPackage("trash");
$Lang.goImport("troupe/schema/trash");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("TrashSchema");
using Json = import "json.capnp";

struct TrashEntry {
  id         @0 :Text;
  type       @1 :Text;                   # instance or storage_volume
  name       @2 :Text;
  project    @3 :Text;
  pool       @4 :Text;
  location   @5 :Text;
  reason     @6 :Reason;
  resourceId @7 :Text;
  createdAt  @8 :Int64 $Json.time;
  expiresAt  @9 :Int64 $Json.time;
  requestor  @10 :Text;
  size       @11 :Int64 = -1;            # bytes, without snapshots; -1: not measured yet
  snapshots  @12 :List(Text);
  backups    @13 :List(Text);
  projectId  @14 :Text $Json.hidden;
  records    @15 :List(Record) $Json.hidden;   # its own first, then those of its snapshots and backups
  volumes    @16 :List(Text) $Json.hidden;     # as steps name them; its own first
  files      @17 :List(Text) $Json.hidden;     # of its backups
  quota      @18 :UInt64 $Json.hidden;         # what it took of limits.disk
  holders    @19 :List(Text) $Json.hidden;     # on a shared pool: its member's, then earlier ones that may still have the volumes
  disks      @20 :List(Json.KeyValue) $Json.hidden;   # of an instance: the IDs of its custom volumes, by device

  enum Reason { deleted @0; overwritten @1; }
  struct Record { table @0 :Text; name @1 :Text; value @2 :Data; id @3 :Text; version @4 :UInt64; }
}

struct TrashRestorePost {
  name     @0 :Text;                           # empty: its former name. Overwritten data then replaces the present data
  project  @1 :Text;                           # empty: its former project
  profiles @2 :List(Text) $Json.nullable;      # of an instance, instead of its former ones
  devices  @3 :List(Json.Device) $Json.map;    # these replace its devices of the same names
}

struct TrashRestore { id @0 :Text; post @1 :TrashRestorePost; }   # between actors

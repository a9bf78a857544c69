@0xf34d15dd034ddf25;
# Declarative changes: the apply of a document, and the revert of an event.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::schema");
using Lang = import "languages.capnp";
$Lang.goPackage("apply");
$Lang.goImport("troupe/schema/apply");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("ApplySchema");
using Json = import "json.capnp";
using FieldChange = import "event.capnp".FieldChange;

struct ApplyPost {
  document @0 :Text $Json.raw;   # a JSON object; see docs/how-to/apply.md
  prune    @1 :Bool;             # delete what earlier applies of this document have managed, and it no longer lists
  deletionsDigest @2 :Text $Json.omitEmpty;   # from the plan that was confirmed: refuse if the deletions are others now
}
struct RevertPost { force @0 :Bool; }   # also overwrite values that have changed since the event

struct ChangePlan {
  resources @0 :List(Resource);  # in the order in which they are changed
  unchanged @1 :UInt32;          # resources of the document that need no change
  unlisted  @2 :List(Text);      # the URLs that `prune` would delete
  deletionsDigest @3 :Text;      # identifies the resources that this plan deletes
  adopted   @4 :List(Text);      # the URLs of existing resources that the document lists for the first time
  released  @5 :List(Text);      # the URLs that it no longer lists, and that no prune of it deletes
  restarts  @6 :List(Restart);   # instances that keep running, and get some changes only at their next start
  struct Restart { project @0 :Text; name @1 :Text; keys @2 :List(Text); }
  differences @7 :List(Difference);   # declared values that only a creation applies, and that the resource does not have
  struct Difference { url @0 :Text; field @1 :Text; declared @2 :Text; actual @3 :Text; }
  notes     @8 :List(Text);      # what else to know before confirming it
  struct Resource {
    action    @0 :Text;          # create, update, rename, delete, restore, start, stop, freeze or unfreeze
    type      @1 :Text;          # "instance", "network_acl"
    project   @2 :Text;
    name      @3 :Text;
    url       @4 :Text;
    changes   @5 :List(FieldChange);
    losesData @6 :Bool;          # the deletion destroys files
  }
}

struct Document {
  name      @0 :Text;
  project   @1 :Text;
  owner     @2 :Text;               # PROTOCOL/USER of its first apply
  appliedBy @3 :Text;               # these two are of the last apply that has changed something
  appliedAt @4 :Int64 $Json.time;
  resources @5 :List(Resource);
  struct Resource {
    type   @0 :Text;
    url    @1 :Text;
    id     @2 :Text;
    status @3 :Text $Json.omitEmpty;              # not in lists: unchanged, drifted, renamed, deleted, shared or unmanaged
    drift  @4 :List(FieldChange) $Json.omitEmpty; # `old` is what the apply has left
    project @5 :Text;
    path   @6 :Text $Json.hidden;
  }
}
struct DocumentReleasePost { resources @0 :List(Text); }   # URLs; none: all, and the document is forgotten

struct HistoryErasePost { value @0 :Text $Json.secret; }
struct HistoryErasure { records @0 :UInt64; }   # the events, operations and dead letters that had the value

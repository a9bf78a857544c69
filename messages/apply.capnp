@0xf34d15dd034ddf25;
# Declarative changes: the apply of a document, and the revert of an event.

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::schema");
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
  struct Resource {
    action    @0 :Text;          # create, update, rename, delete, start, stop, freeze or unfreeze
    type      @1 :Text;          # "instance", "network_acl"
    project   @2 :Text;
    name      @3 :Text;
    url       @4 :Text;
    changes   @5 :List(FieldChange);
    losesData @6 :Bool;          # the deletion destroys files
  }
}

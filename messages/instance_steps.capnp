@0xc1d84b7a93e65f21;
# The arguments of the steps that concern an instance. They are journaled as text; a flag is set if it is "true".

using Cxx = import "/capnp/c++.capnp";
$Cxx.namespace("troupe::mail");
using Json = import "json.capnp";
using Lang = import "languages.capnp";
$Lang.goPackage("instance_steps");
$Lang.goImport("troupe/schema/instance_steps");
$Lang.javaPackage("troupe.schema");
$Lang.javaClass("InstanceStepsSchema");

struct InstanceStep {
  # instance.freeze, instance.thaw, instance.save and instance.close
  project @0 :Text;
  name    @1 :Text;
}

struct BootStep {
  project @0 :Text;
  name    @1 :Text;
  action  @2 :Text;                   # start, restart, restore (after a saga's commit), or arrive (by live migration)
  state   @3 :Text $Json.omitEmpty;   # a VM starts from its saved state
  mayFail @4 :Text $Json.omitEmpty;   # the saga's commit stands if the start fails
  spec    @5 :Text $Json.omitEmpty;   # with `arrive`: the record that it will have, in hexadecimal
  type    @6 :Text $Json.omitEmpty;   # with `arrive`
}

struct HaltStep {
  project        @0 :Text;
  name           @1 :Text;
  action         @2 :Text;                   # stop, restart, restore, or abandon (a VM that has migrated)
  force          @3 :Text;                   # kill it at once
  timeout        @4 :Text $Json.omitEmpty;   # in seconds
  killOnTimeout  @5 :Text $Json.omitEmpty;   # these two as in ChangeInstanceState
  keepsEphemeral @6 :Text $Json.omitEmpty;
  departs        @7 :Text $Json.omitEmpty;   # only as long as its move to another member runs
}

struct HoldStep {
  # instance.hold and instance.release
  project @0 :Text;
  name    @1 :Text;
  still   @2 :Text $Json.omitEmpty;   # the guest is paused; otherwise a VM's agent only holds back its writes
}

struct WakeStep {
  project @0 :Text;
  name    @1 :Text;
  arrived @2 :Text $Json.omitEmpty;   # the VM has arrived by live migration
  type    @3 :Text $Json.omitEmpty;
}

struct FollowStep {
  project @0 :Text;
  name    @1 :Text;
  disks   @2 :Text $Json.omitEmpty;   # only its disks have changed
}

struct ForgetStep {
  # instance.forget, and instance.expect, whose undo does the same
  project @0 :Text;
  name    @1 :Text;
  type    @2 :Text;
  logsTo  @3 :Text $Json.omitEmpty;   # the key of the renamed instance, which gets the logs
}

struct FindStep {
  project @0 :Text;
}

struct DepartStep {
  project    @0  :Text;
  name       @1  :Text;
  custom     @2  :Text $Json.omitEmpty;   # it is a custom volume, not an instance
  type       @3  :Text $Json.omitEmpty;
  pool       @4  :Text;
  volumes    @5  :Text;                   # its own and those of its snapshots, separated by commas
  to         @6  :Text;                   # the target member's location
  live       @7  :Text;
  wakes      @8  :Text;                   # the VM is resumed if it stays
  shared     @9  :Text $Json.omitEmpty;   # the target takes the volumes over, and nothing is sent
  stopsLate  @10 :Text $Json.omitEmpty;   # the container runs until the last round of the transfer
  handedOver @11 :Text $Json.omitEmpty;   # the shared pools of a live migration, separated by slashes
  disks      @12 :Text $Json.omitEmpty;   # the custom volumes of a live migration, as JSON
}

struct TakeoverStep {
  # instance.reach and instance.take
  project @0 :Text;
  name    @1 :Text;
  custom  @2 :Text $Json.omitEmpty;   # it is a custom volume, not an instance
  pool    @3 :Text;
  holders @4 :Text;                   # the pool's clients that may have the volumes, separated by commas
  volumes @5 :Text;                   # the same way; its own comes first
}

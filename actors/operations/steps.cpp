#include "actors/operations/saga.hpp"

#include "messages/instance_steps.capnp.h"
#include "messages/job.capnp.h"
#include "messages/pool_change.capnp.h"
#include "messages/resource_kinds.hpp"

#include <algorithm>

namespace troupe {
namespace {

constexpr bool cuts = true; // its act can be interrupted

// Every kind of step there is: who does it, and what undoing it does.
constexpr step_kind rows[] = {
    {"image.store", role::images, "remove the uploaded files", cuts},
    {"image.fetch", role::images, "", cuts}, // from another server; it stays for the next who wants it
    {"image.forget", role::images},          // remove an image's files (after the commit)
    {"pool.create", role::pools, "destroy the pool"},
    {"pool.take", role::pools, "release the pool and keep its contents"}, // one that was there before
    {"pool.adapt", role::pools, "restore the pool's previous options"},
    {"pool.grow", role::pools},    // (after the commit)
    {"pool.vacate", role::pools},  // unpacked images go; nothing to undo
    {"pool.destroy", role::pools}, // (after the commit)
    {"volume.clone", role::pools, "destroy the volume", cuts},
    {"volume.copy", role::pools, "destroy the volume", cuts},
    {"volume.create", role::pools, "destroy the volume"},
    {"volume.download", role::images, "", cuts},          // an ISO image, into a file that goes with the operation
    {"volume.import", role::pools, "destroy the volume"}, // with what was uploaded or downloaded
    {"volume.limit", role::pools, "restore the previous limit"},
    {"volume.replace", role::pools}, // another volume takes its place (after the commit)
    {"volume.check", role::pools},   // one that was there before is what it should be; nothing to undo
    {"volume.release", role::pools, "", false,
     capnp::typeId<mail::AcquireVolume>()}, // another member is about to take it; nothing to undo
    {"volume.retire", role::pools, "let other members mount the volume again", false,
     capnp::typeId<mail::AcquireVolume>()},
    {"pool.evict", role::pools, "", false, capnp::typeId<mail::EvictStep>()}, // a lost member's client; nothing to undo
    {"bucket.create", role::pools, "destroy the bucket", false, capnp::typeId<mail::BucketStep>()},
    {"bucket.change", role::pools, "restore the bucket's previous keys and quota", false,
     capnp::typeId<mail::BucketStep>()},
    // These two come after the commit. A concurrent change may have overwritten what "bucket.change" has set.
    {"bucket.verify", role::pools, "", false, capnp::typeId<mail::BucketStep>()},
    {"bucket.destroy", role::pools, "", false, capnp::typeId<mail::BucketStep>()},
    {"volume.destroy", role::pools}, // (after the commit)
    {"volume.rename", role::pools, "rename the volume back"},
    {"image.unload", role::pools}, // unpacked volumes of an image (after the commit)
    {"instance.expect", role::instances, "stop expecting the instance", false, capnp::typeId<mail::ForgetStep>()},
    // Finds out whether an instance whose record was lost still runs.
    {"instance.find", role::instances, "", false, capnp::typeId<mail::FindStep>()},
    {"instance.boot", role::instances, "kill the instance", false, capnp::typeId<mail::BootStep>()},
    {"instance.halt", role::instances, "", cuts, capnp::typeId<mail::HaltStep>()}, // see undo_halt
    {"instance.freeze", role::instances, "unfreeze the instance", false, capnp::typeId<mail::InstanceStep>()},
    {"instance.thaw", role::instances, "freeze the instance", false, capnp::typeId<mail::InstanceStep>()},
    {"instance.save", role::instances, "resume the instance and discard its saved state", false,
     capnp::typeId<mail::InstanceStep>()},
    // It goes on from a saved state (after the commit).
    {"instance.wake", role::instances, "", false, capnp::typeId<mail::WakeStep>()},
    {"instance.hold", role::instances, "let the instance write to its disks", false, capnp::typeId<mail::HoldStep>()},
    {"instance.release", role::instances, "", false, capnp::typeId<mail::HoldStep>()}, // nothing to undo
    {"instance.mirror", role::instances, "stop copying the disk, and resume the VM", cuts,
     capnp::typeId<mail::PoolChangeStep>()},
    {"instance.switch", role::instances, "", false,
     capnp::typeId<mail::PoolChangeStep>()}, // to that copy (after the commit)
    {"instance.adapt", role::instances, "restore the instance's previous configuration"},
    {"instance.receive", role::doors, "destroy the volumes", cuts}, // with depart and settle: also of custom volumes
    {"instance.serve", role::doors, "", cuts,
     capnp::typeId<mail::AcquireVolume>()}, // migrations read this copy, and those of the custom volumes
    {"instance.depart", role::moves, "keep the instance on this member, unless the target has received it", false,
     capnp::typeId<mail::DepartStep>()},
    {"instance.close", role::instances, "allow access to the instance's files again", false,
     capnp::typeId<mail::InstanceStep>()}, // before it departs
    // The first checks that this member can take the volumes over, and the second takes them (after the commit).
    {"instance.reach", role::lease, "", false, capnp::typeId<mail::TakeoverStep>()},
    {"instance.take", role::lease, "", false, capnp::typeId<mail::TakeoverStep>()},
    {"instance.replaced", role::lease, "", false,
     capnp::typeId<mail::ReplacedStep>()}, // a takeover need not replace its volume any more (after the commit)
    {"instance.settle", role::doors},      // replaced snapshots' volumes go, the sender is told (after the commit)
    // It gets what its profiles say now (after the commit).
    {"instance.follow", role::instances, "", false, capnp::typeId<mail::FollowStep>()},
    {"instance.forget", role::instances, "", false, capnp::typeId<mail::ForgetStep>()}, // (after the commit)
    {"backup.pack", role::archives, "remove the backup file", cuts},
    {"backup.unpack", role::archives, "", cuts}, // into volumes that the saga has made
    {"backup.forget", role::archives},           // remove the file (after the commit)
    {"volume.pack", role::archives, "remove the backup file", cuts},
    {"volume.unpack", role::archives, "", cuts},                                             // as an instance's
    {"repository.store", role::archives, "", cuts, capnp::typeId<schema::RepositoryStep>()}, // a complete backup stays
    {"backup.hook", role::archives, "run the hook after the snapshot", cuts, capnp::typeId<schema::HookStep>()},
    {"network.make", role::networks, "take the network down"},
    {"network.apply", role::networks, "", false,
     capnp::typeId<mail::NetworkStep>()}, // bridge, firewall, dnsmasq (after the commit)
    {"network.remove", role::networks, "", false, capnp::typeId<mail::NetworkStep>()}, // (after the commit)
    {"network.refresh", role::networks, "", false,
     capnp::typeId<mail::NetworkRefreshStep>()}, // the networks, zones and announcements that depend on a record
    {"ovn.reach", role::ovn, "", false, capnp::typeId<mail::OvnStep>()}, // fails the change if OVN is away
    {"ovn.sync", role::ovn, "", false, capnp::typeId<mail::OvnStep>()},  // waits until OVN has it (after the commit)
    {"files.copy", role::server, "remove the copied files", false, capnp::typeId<mail::FilesStep>()},
    {"files.drop", role::server, "", false, capnp::typeId<mail::FilesStep>()}, // the originals (after the commit)
    {"door.listen", role::doors, "stop listening on the address"},
    {"door.apply", role::doors},    // listen where the configuration says, and nowhere else (after the commit)
    {"oidc.discover", role::doors}, // the identity provider answers, and is who it should be; nothing to undo
    {"apply.change", role::apply, "take the change back", false, capnp::typeId<mail::ApplyStep>()},
    {"apply.record", role::apply, "", false, capnp::typeId<mail::ApplyStep>()}, // what was applied; nothing to undo
    // These two come after the commit. The second fails if the first could not delete a resource.
    {"apply.delete", role::apply, "", false, capnp::typeId<mail::ApplyStep>()},
    {"apply.report", role::apply, "", false, capnp::typeId<mail::ApplyStep>()},
    {"sink.apply", role::sinks, "", false,
     capnp::typeId<mail::SinkStep>()}, // start, stop or restart as the record says (after the commit)
};

// The kinds of sagas besides those of the resource kinds.
constexpr std::string_view sagas[] = {
    "apply.document",
    "apply.force",
    "apply.release",
    "apply.revert",
    "auth.identity",
    "backup.create",
    "backup.delete",
    "backup.rename",
    "backup.store",
    "certificate.create",
    "certificate.delete",
    "certificate.update",
    "image.alias",
    "image.copy",
    "image.delete",
    "image.import",
    "image.publish",
    "image.refresh",
    "image.update",
    "instance.arrive",
    "instance.create",
    "instance.delete",
    "instance.depart",
    "instance.freeze",
    "instance.import",
    "instance.move",
    "instance.rebuild",
    "instance.recover",
    "instance.refresh",
    "instance.rename",
    "instance.restart",
    "instance.restore",
    "instance.start",
    "instance.stop",
    "instance.takeover",
    "instance.undelete",
    "instance.unfreeze",
    "instance.update",
    "instance.view",
    "pool.create",
    "pool.delete",
    "pool.recover",
    "pool.update",
    "server.update",
    "snapshot.create",
    "snapshot.delete",
    "snapshot.prune",
    "snapshot.rename",
    "snapshot.update",
    "trash.delete",
    "volume.backup.create",
    "volume.backup.delete",
    "volume.backup.rename",
    "volume.create",
    "volume.delete",
    "volume.import",
    "volume.move",
    "volume.recover",
    "volume.refresh",
    "volume.restore",
    "volume.snapshot.create",
    "volume.snapshot.delete",
    "volume.snapshot.rename",
    "volume.snapshot.update",
    "volume.undelete",
    "volume.update",
};

constexpr moment_row moment_rows[] = {
    {"accepted", false, false},                             // it is in the journal
    {"begun", true, false},                                 // the step will be asked for
    {"acted", true, false},                                 // the step was done
    {"committing", false, false},                           // the commit will be asked for
    {"committed", false, false},  {"undoing", false, true}, // the journal says so
    {"undone", true, true},                                 // the step was undone
    {"ended", false, false},                                // its end is on disk
};

} // namespace

const std::set<std::string, std::less<>>& saga_kinds() {
  static const auto all = [] {
    std::set<std::string, std::less<>> out{std::begin(sagas), std::end(sagas)};
    for (auto& kind : resource_kinds())
      for (std::string verb : {"create", "update", "delete", kind.renamable ? "rename" : "update"})
        out.insert(kind.saga.empty() ? std::string{kind.type} + '.' + verb : std::string{kind.saga});
    return out;
  }();
  return all;
}

std::span<const moment_row> moments() { return moment_rows; }

std::span<const step_kind> step_kinds() { return rows; }

const step_kind* find_step_kind(std::string_view kind) {
  auto at = std::find_if(std::begin(rows), std::end(rows), [&](const step_kind& row) { return row.kind == kind; });
  return at == std::end(rows) ? nullptr : at;
}

bool can_be_cancelled(const saga& plan) {
  return plan.may_cancel || std::ranges::any_of(plan.before, [](auto& step) { return step.kind == "volume.copy"; });
}

} // namespace troupe

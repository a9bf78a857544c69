"""Promise 3: no directory or disk has two writers, unless the user attached it so."""

from model.change import Finding


def after_step(change):
    for collision in change.witness.collisions[change.before.collision_count:change.after.collision_count]:
        writer = change.witness.segments.get(collision.segment)
        if not writer or writer.guest is collision.guest:
            continue
        mounts = [(collision.guest, collision.mount_point), (writer.guest, writer.mount_point)]
        if not all(is_attached_by_user(guest, mount_point, change) for guest, mount_point in mounts):
            names = " and ".join(f"{guest.instance} on {guest.host}" for guest, _ in mounts)
            yield Finding(3, "two-writers", f"{names} both write to {collision.mount_point}")


def is_attached_by_user(guest, mount_point, change):
    if mount_point == "/":
        return False
    instance = change.instance_of(guest)
    if not instance:  # it has ended since
        return True
    devices = change.new.get(instance.key, instance).body["devices"]  # a guest can report a collision in the step that detaches its disk
    own_paths = {device.get("path") for device in devices.values()}
    return mount_point not in own_paths or mount_point in change.memory.shared_disks.get(instance.key, ())

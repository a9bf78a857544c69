#pragma once

#include "tests/sim/host.hpp"

#include <optional>

namespace troupe::sim {

// A model of Ceph with one placement group of three copies (ceph.cpp), and of the hosts' disks (disks.cpp). The erasure
// of a disk fails the run if nobody has asked for it, or if Ceph still needs its copy.

/// Makes the cluster a cloud, with an OSD on some disks of each member. Needs a fiber.
void create_cloud();
/// Compares the cloud's records with Ceph and the disks. Empty: they agree.
std::string unfinished_cloud_work(const host& member);

/// Their paths.
std::vector<std::string> disks_of(const host& on);
/// Returns the path of a further, blank one.
std::string insert_disk(const host& on);
bool has_osd(const std::string& disk);
/// Writes the label of a new OSD.
void format_disk(const std::string& disk, const std::string& osd_uuid);
/// `disk` empty: all of that host.
void allow_erasure(const host& on, const std::string& disk, bool by_force);
/// Ceph loses what that OSD has stored. `by_force` is empty if nobody has asked for that.
void lose_copy(const std::string& osd_uuid, std::optional<bool> by_force);

/// Until it gets a new OSD.
void fill_ceph();
/// The next new monitor has a quorum alone.
void inject_monitor_map();
bool has_data();

} // namespace troupe::sim

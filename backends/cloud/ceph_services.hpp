#pragma once

#include "backends/cloud/ceph_admin.hpp"

// The files and command lines of the cloud's Ceph daemons on this host. All functions block, and are idempotent.
// `prepare_*` returns the command that runs the daemon in the foreground.
namespace troupe::cloud {

/// A random cephx secret.
std::string make_ceph_key();

/// Writes /etc/ceph/ceph.conf. Without the administrator's key, no pool of this host can be opened.
outcome<void> write_ceph_config(const share& of, bool with_key);
/// Only the files that `write_ceph_config` has written.
outcome<void> remove_ceph_config();
bool has_foreign_ceph_config();

outcome<names> prepare_monitor(const share& of);
/// The last commit in the newest store of this host's monitor, which is stopped.
outcome<uint64_t> monitor_store_version(const share& of);
/// `kind`: "mgr" or "mds". Needs the monitors only the first time.
outcome<names> prepare_keyed_daemon(const share& of, ceph_admin& ceph, const std::string& kind);

struct prepared_osd {
  int number = -1;
  names command;
};
/// Creates the OSD on its disk if it has never run. Needs the monitors only if its directory is missing.
outcome<prepared_osd> prepare_osd(const share& of, ceph_admin& ceph, const assigned_disk& disk);
/// Lets the user `ceph` open the OSD's disk. udev takes that permission away whenever the disk changes.
outcome<void> grant_osd_disk(const share& of, const assigned_disk& disk);
/// The device that has the OSD's label now; empty if there is none.
std::string device_of(const share& of, const assigned_disk& disk);
/// Erases the disk of a stopped OSD, if its label is found, and deletes its directory.
outcome<void> destroy_osd(const share& of, const assigned_disk& disk);

} // namespace troupe::cloud

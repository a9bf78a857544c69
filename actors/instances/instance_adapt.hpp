#pragma once

#include "actors/config/instance_nics.hpp"
#include "actors/instances/instance.hpp"
#include "actors/operations/adapt_arguments.hpp"

namespace troupe {

// A running instance follows its record. In the instance's actor.

/// What of an effective config a life can be told from another by: devices, limits, the names and allocated addresses
/// of its NICs, and whether its guest API is off.
expansion live_part(const expansion& effective);

/// The name of the instance's own firewall tables.
std::string table_of(const instance_data& me);
live_instance live_instance_of(const instance_data& me);
/// A forwarder of that life has ended: it is started again.
std::function<void(const std::string&)> restarts_forwarders(const instance_ptr& me, uint64_t life);

/// Tells the networks of these NICs about them, one after the other. Answers with the config keys of the addresses that
/// the networks allocated (see `allocation_key`), added to `allocated`.
void attach_nics(const instance_ptr& me, std::vector<nic_facts> nics, config_map allocated,
                 std::function<void(outcome<config_map>)> then);

/// Tells the networks that these NICs no longer exist. Nobody waits: a later attach arrives after it.
void detach_nics(const instance_ptr& me, const std::vector<nic_facts>& nics);

/// Runs `work` while no change of the running instance does. It ends its turn by calling its argument.
void between_adaptations(const instance_ptr& me, const std::function<void(std::function<void()>)>& work);
/// Gives the instance what `to` says, and remembers it; one change after the other.
void adapt(const instance_ptr& me, expansion to, bool repair, std::vector<expansion> also_from,
           std::function<void(outcome<void>)> then);
/// The record, after what its profiles have brought since has got its addresses and names, on disk.
void settle_record(const instance_ptr& me, std::function<void(outcome<spec_record>)> then);
/// Gives it what the record says now; errors are logged, and it keeps what it had.
void follow_record(const instance_ptr& me, std::function<void()> then);
/// A virtual machine shows how its disks have grown, and who is inside mounts its folders.
void refresh_disks(const instance_ptr& me, std::function<void()> then);
/// Devices of the host have come or gone: the devices of found_devices.hpp follow.
void follow_devices(const instance_ptr& me);
/// Starts, renews or ends the watch of the host's paths for unix-char and unix-block devices with required=false.
void watch_optional_nodes(const instance_ptr& me);
/// After a reboot from inside it has what it was booted with, and after a restart of the daemon nobody looks after its
/// forwarders.
void recover_life(const instance_ptr& me, bool rebooted);
/// The NICs that it has now, and those that its record gives it.
std::vector<nic_facts> possible_nics(const instance_data& me);

/// The status with what the instance has.
status_record with_life(const instance_data& me, const status_record& status);
/// The same, read back.
void restore_life(instance_data& me, const status_record& recorded);

} // namespace troupe

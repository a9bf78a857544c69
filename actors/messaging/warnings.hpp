#pragma once

#include "actors/messaging/services.hpp"
#include "actors/records/records.hpp"
#include "messages/warning.capnp.h"

#include <string>
#include <string_view>

namespace troupe {

/// What an administrator should look at. There is one record for each type and entity: seen again it counts up, and
/// what was acknowledged stays so; what was resolved is new again.
struct warning_kind {
  std::string_view type; // a few words, shown as they are
  schema::Warning::Severity severity;
};
namespace warnings {
inline constexpr warning_kind part_restarted{"Part of the daemon restarted", schema::Warning::Severity::MODERATE};
inline constexpr warning_kind actor_stalled{"Actor does not answer", schema::Warning::Severity::HIGH};
inline constexpr warning_kind actor_fails{"Actor fails repeatedly", schema::Warning::Severity::HIGH};
inline constexpr warning_kind no_guest_api{"Guest API not available", schema::Warning::Severity::LOW};
inline constexpr warning_kind no_ssh_keys{"SSH keys not passed to cloud-init", schema::Warning::Severity::LOW};
inline constexpr warning_kind no_lxcfs{"Containers see the host's figures", schema::Warning::Severity::LOW};
inline constexpr warning_kind no_dnsmasq{"Network without DHCP and DNS", schema::Warning::Severity::HIGH};
inline constexpr warning_kind hanging_processes{"Processes of a stopped instance hang in the kernel",
                                                schema::Warning::Severity::HIGH};
inline constexpr warning_kind failing_disk{"Disk of a virtual machine fails", schema::Warning::Severity::HIGH};
inline constexpr warning_kind database_stuck{"The disk refuses the daemon's database", schema::Warning::Severity::HIGH};
inline constexpr warning_kind panicked{"System of a virtual machine crashed", schema::Warning::Severity::MODERATE};
inline constexpr warning_kind ends_again{"Instance ends again and again", schema::Warning::Severity::HIGH};
inline constexpr warning_kind sink_stopped{"Receiver of a sink is gone", schema::Warning::Severity::HIGH};
inline constexpr warning_kind records_lost{"Records of this server were lost", schema::Warning::Severity::HIGH};
inline constexpr warning_kind unknown_instance{"Something runs that no record knows", schema::Warning::Severity::HIGH};
inline constexpr warning_kind not_followed{"Member lacks what the cluster has", schema::Warning::Severity::HIGH};
inline constexpr warning_kind not_healed{"Instance of a lost member is not started elsewhere",
                                         schema::Warning::Severity::HIGH};
inline constexpr warning_kind volume_not_healed{"Storage volume of a lost member did not fail over",
                                                schema::Warning::Severity::HIGH};
inline constexpr warning_kind no_watchdog{"Watchdog device is not usable", schema::Warning::Severity::HIGH};
inline constexpr warning_kind left_cluster{"Server was removed from its cluster", schema::Warning::Severity::MODERATE};
inline constexpr warning_kind resynchronized{"Database was replaced by the cluster's", schema::Warning::Severity::HIGH};
inline constexpr warning_kind member_offline{"Offline cluster member", schema::Warning::Severity::HIGH};
inline constexpr warning_kind no_quorum{"Cluster member has no quorum", schema::Warning::Severity::HIGH};
inline constexpr warning_kind no_margin{"Cluster cannot lose another voter", schema::Warning::Severity::HIGH};
inline constexpr warning_kind member_lags{"Cluster member lags behind", schema::Warning::Severity::MODERATE};
inline constexpr warning_kind clock_skew{"Cluster member's clock differs", schema::Warning::Severity::MODERATE};
inline constexpr warning_kind tables_differ{"Cluster member's database differs", schema::Warning::Severity::HIGH};
inline constexpr warning_kind certificate_expires{"Cluster certificate expires", schema::Warning::Severity::MODERATE};
inline constexpr warning_kind address_missing{"Cluster address is not on this host", schema::Warning::Severity::HIGH};
inline constexpr warning_kind pool_unavailable{"Storage pool unavailable", schema::Warning::Severity::HIGH};
inline constexpr warning_kind no_kvm{"Virtual machines run without KVM", schema::Warning::Severity::HIGH};
inline constexpr warning_kind not_applied{"Configuration is not applied to a running instance",
                                          schema::Warning::Severity::MODERATE};
inline constexpr warning_kind autostart_failed{"Failed to autostart instance", schema::Warning::Severity::MODERATE};
inline constexpr warning_kind not_unpacked{"Image or backup not unpacked completely", schema::Warning::Severity::LOW};
} // namespace warnings

/// Records it; nobody waits. `url`: of the entity. Any thread.
void raise_warning(const services& with, const warning_kind& kind, const std::string& project, const std::string& url,
                   const std::string& message);
/// The same about the same thing is over.
void resolve_warning(const services& with, const warning_kind& kind, const std::string& project,
                     const std::string& url);
/// The same for all warnings of no project whose URL starts with `url_prefix`.
void resolve_warnings(const services& with, const warning_kind& kind, const std::string& url_prefix);

/// The URLs of this server's warnings of that kind and of no project that are not resolved.
std::vector<std::string> open_warnings(const snapshot& records, const warning_kind& kind);
/// The same for one URL, and of any member of the cluster. `location`: that member's.
bool has_open_warning(const snapshot& records, std::string_view location, const warning_kind& kind,
                      const std::string& url);

struct stored_warning {
  std::string key; // in its member's table
  message<schema::Warning> record;
  uint32_t member = 0; // another one of the cluster that has it; 0: this server
};
/// Of all members.
std::vector<stored_warning> all_warnings(const snapshot& records);
/// nullopt: there is none of that id.
std::optional<stored_warning> find_warning(const snapshot& records, std::string_view uuid);

} // namespace troupe

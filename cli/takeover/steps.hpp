#pragma once

#include "cli/takeover/journal.hpp"

namespace troupe {

// ---- move_in.cpp

/// The daemon's review of the old server, with what keeps this daemon from taking it among the "obstacles".
outcome<nlohmann::json> review_old_server(const server& daemon, const old_server& old);
/// From `none` to `starting`.
outcome<void> switch_to_troupe(takeover_journal& journal);

// ---- move_back.cpp

/// From any pending phase but `starting`, to `none`. If the pools cannot be released, a finished takeover stays.
outcome<void> switch_back(takeover_journal& journal);

// ---- undo_review.cpp

/// Compares the adopted instances and volumes with the inventory, and writes their IDs into it.
outcome<void> record_identities(takeover_journal& journal);
/// Lists what has changed since the takeover. "added" prevents an undo, and includes what has taken another's name.
/// "deleted" is gone, "dropped" is deleted by the undo, and "privileged" becomes privileged again.
outcome<nlohmann::json> review_undo(const takeover_journal& journal);

// ---- purged_data.cpp

/// Lists the data that purging the old server's package or snap would delete, each path with its user.
outcome<nlohmann::json> data_lost_by_purge(const takeover_journal& journal);

// ---- host_files.cpp

/// The server's certificate, key and CA files in that state directory, by name.
outcome<nlohmann::json> read_identity_files(const std::string& directory);
/// Lets the daemon use these files, and listen on the old server's socket if `serves_socket`.
outcome<void> present_as(const takeover_journal& journal, const nlohmann::json& identity_files, bool serves_socket);
/// Copies the DHCP leases of the inventory's networks between two state directories.
outcome<void> copy_leases(const nlohmann::json& inventory, const std::string& from, const std::string& to);

// ---- steps.cpp

void announce_step(const std::string& what);
/// One call of POST /internal/takeover/STEP.
outcome<nlohmann::json> ask_daemon(const server& daemon, const std::string& step, const nlohmann::json& body);
/// Puts "Cannot VERB the NOUN "NAME": " before an error.
outcome<void> concerning(const char* verb, const char* noun, const nlohmann::json& entry,
                         outcome<nlohmann::json> result);
/// Calls `work` for all entries, several at a time, and joins the errors.
outcome<void> for_all(const nlohmann::json& entries, const std::function<outcome<void>(const nlohmann::json&)>& work);

/// All instances of the server that are not stopped.
outcome<nlohmann::json> running_instances(const server& on);
/// Starts those that do not run, by boot.autostart.priority and boot.autostart.delay. A failure does not keep the
/// others.
outcome<void> start_in_order(const server& on, const nlohmann::json& instances);
/// By boot.stop.priority. One that has not stopped after boot.host_shutdown_timeout is killed.
outcome<void> stop_in_order(const server& on, const nlohmann::json& instances);

/// Waits for the requests that a killed client has left running, and for those that a restarted daemon rolls back.
outcome<void> await_requests(const server& daemon);

} // namespace troupe

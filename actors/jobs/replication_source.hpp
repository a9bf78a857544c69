#pragma once

#include "actors/jobs/job_run.hpp"
#include "actors/records/members.hpp"

#include <nlohmann/json.hpp>
#include <set>

namespace troupe {

inline constexpr const char* views_extension = "troupe_migration_views";

/// Temporary copies on the source of an instance and its volumes, all from one instant.
struct remote_view {
  std::string name = {};              // empty: the source has no views. "none": the instance needs no copies
  std::set<std::string> omitted = {}; // POOL/NAME of the volumes without a copy

  bool is_open() const { return !name.empty() && name != "none"; }
  /// For `offer`.
  std::string url_of(const std::string& url) const { return name.empty() ? url : url + "&view=" + name; }
};

/// The REST API from which a replication job pulls: another server, or the other members of this cluster. It may be an
/// LXD, and is untrusted. All calls block; `unavailable` means that it does not answer.
class replication_source {
public:
  /// Finds the address that answers, and redeems the job's token if the source does not trust this server yet.
  static outcome<replication_source> connect(job_run& run);

  bool is_own_cluster() const { return address_.empty(); }
  bool has_extension(const std::string& name) const { return is_own_cluster() || extensions_.contains(name); }
  /// Of this cluster: sends the next requests to that member.
  outcome<void> choose_member(const std::string& name);

  /// Returns the `metadata` of the response. `body`: null for none.
  outcome<nlohmann::json> call(const char* method, const std::string& target, const nlohmann::json& body = {}) const;
  /// The same for a request that begins an operation, and waits for its success.
  outcome<void> change(const char* method, const std::string& target, const nlohmann::json& body) const;
  /// Has the source offer the instance or volume at that URL. Returns the `source` of the request that pulls it.
  outcome<nlohmann::json> offer(const std::string& url) const;
  /// Of the instance at that URL. Waits until the copies exist.
  outcome<remote_view> open_view(const std::string& url) const;
  /// The source also closes a view that stays unused, so a failure is only logged.
  void close_view(const std::string& url, const remote_view& opened) const;

private:
  explicit replication_source(job_run& run) : run_{&run} {}
  /// The same as `call`, also after the job was cancelled.
  outcome<nlohmann::json> send(const member_rest_request& request) const;
  outcome<void> await(nlohmann::json operation) const;

  job_run* run_;
  std::string address_, certificate_;
  member_facts member_;
  std::set<std::string> extensions_;
};

} // namespace troupe

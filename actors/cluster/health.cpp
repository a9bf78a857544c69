#include "actors/cluster/health.hpp"

#include "actors/cluster/addresses.hpp"
#include "actors/cluster/lost_pools.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/messaging/warnings.hpp"
#include "messages/far_time.hpp"
#include "runtime/base/certificate.hpp"

namespace troupe {
namespace {

constexpr uint64_t tolerated_lag = 1000; // entries
constexpr int64_t tolerated_skew_ms = 2000, certificate_notice_days = 30;
constexpr int64_t stale_access_seconds_min = 10; // an election fits into it

constexpr const warning_kind* health_warnings[] = {
    &warnings::member_offline, &warnings::no_quorum,     &warnings::no_margin,           &warnings::member_lags,
    &warnings::clock_skew,     &warnings::tables_differ, &warnings::certificate_expires, &warnings::address_missing};

struct health_problem {
  const warning_kind* kind;
  std::string member, message; // no member: it is the cluster's

  std::string url() const { return member.empty() ? "/1.0/cluster" : member_url(member); }
};

struct member_health {
  member_facts facts;
  bool votes = false;
  std::optional<cluster_view::progress> progress = {};
  uint64_t lag = 0;
};

struct health_facts {
  cluster_view::standing now;
  std::vector<member_health> members = {};
  int voters = 0, margin = 0;
  int64_t certificate_ends = 0; // seconds
  std::vector<health_problem> problems = {};
};

void add_member_problems(std::vector<health_problem>& into, const member_health& one) {
  auto add = [&](const warning_kind& kind, const std::string& what) {
    into.push_back({&kind, one.facts.name, "Cluster member \"" + one.facts.name + "\" " + what});
  };
  if (auto since = one.facts.record.read([](auto m) { return m.getOfflineSince(); }))
    add(warnings::member_offline, "is offline since " + to_rfc3339(since / second_ns * second_ns));
  if (!one.progress) return;
  if (one.lag > tolerated_lag)
    add(warnings::member_lags, "is " + std::to_string(one.lag) + " changes behind the leader");
  if (auto skew = one.progress->skew_ms; std::abs(skew) > tolerated_skew_ms)
    add(warnings::clock_skew, "has a clock that is " + std::to_string((std::abs(skew) + 500) / 1000) + " seconds " +
                                  (skew > 0 ? "ahead of" : "behind") + " the leader's");
  if (!one.progress->differing.empty())
    add(warnings::tables_differ, "differs from the leader in the tables " + one.progress->differing);
}

void add_own_problems(health_facts& into, const snapshot& records, const cluster_view& seen) {
  auto name = own_name(records, {}), address = own_address(records);
  if (into.now.leader == 0) into.problems.push_back({&warnings::no_quorum, name, seen.why_no_quorum().message});
  if (!address.empty() && !is_local_address(address))
    into.problems.push_back({&warnings::address_missing, name,
                             "No interface of cluster member \"" + name + "\" has its address " + address +
                                 "; if it has changed, run \"troupe cluster set-address\" there"});
}

health_facts examine_cluster(const snapshot& records, const cluster_view& seen) {
  health_facts out{seen.now()};
  auto heard = out.now.leads() ? seen.progress_of_members() : std::map<member_id, cluster_view::progress>{};
  uint64_t applied = heard.contains(out.now.self) ? heard.at(out.now.self).applied : 0;
  int online_voters = 0;
  for (auto& facts : all_members(records)) {
    auto& one =
        out.members.emplace_back(member_health{facts, out.now.votes.contains(facts.id) && out.now.votes.at(facts.id)});
    if (facts.online && facts.state != member_state::JOINING && heard.contains(facts.id))
      one.progress = heard.at(facts.id);
    if (one.progress) one.lag = applied - std::min(applied, one.progress->applied);
    out.voters += one.votes;
    online_voters += one.votes && facts.online;
    add_member_problems(out.problems, one);
  }
  out.margin = out.now.leader == 0 ? -1 : online_voters - (out.voters / 2 + 1);
  if (out.margin == 0 && out.voters >= 3)
    out.problems.push_back({&warnings::no_margin, "",
                            "Only " + std::to_string(online_voters) + " of " + std::to_string(out.voters) +
                                " voters are online; the cluster stops taking changes if another one fails"});
  if (auto shown = parse_certificate(cluster_certificate(records))) out.certificate_ends = shown->valid_until;
  if (out.certificate_ends != 0 &&
      out.certificate_ends < now_seconds() + certificate_notice_days * (day_ns / second_ns))
    out.problems.push_back({&warnings::certificate_expires, "",
                            "The cluster certificate is valid until " +
                                to_rfc3339(time_of_seconds(out.certificate_ends)) +
                                "; run \"troupe cluster update-certificate\""});
  for (const auto& member : all_members(records))
    if (auto pools = pools_lost_by(records, member.id); member.online && !pools.empty())
      out.problems.push_back({&warnings::pool_unavailable, member.name,
                              "Cluster member \"" + member.name + "\" cannot reach the storage pool " + pools.front() +
                                  ", which other members reach"});
  add_own_problems(out, records, seen);
  return out;
}

void fill_member_health(schema::ClusterHealth::Member::Builder into, const member_health& one) {
  into.setName(one.facts.name);
  into.setAddress(one.facts.address);
  into.setOnline(one.facts.online);
  into.setJoining(one.facts.state == member_state::JOINING);
  into.setVoter(one.votes);
  into.setMeasured(one.progress.has_value());
  into.setLag(one.lag);
  if (one.progress) into.setClockSkewMs(one.progress->skew_ms);
}

} // namespace

message<schema::ClusterHealth> cluster_health(const snapshot& records, const cluster_view& seen) {
  auto all = examine_cluster(records, seen);
  return message<schema::ClusterHealth>::make([&](schema::ClusterHealth::Builder out) {
    out.setStatus(all.now.leader == 0 ? "no-quorum" : all.problems.empty() ? "healthy" : "degraded");
    out.setLeader(find_member(records, all.now.leader).value_or(member_facts{}).name);
    out.setVoters(static_cast<uint32_t>(all.voters));
    out.setQuorumMargin(all.margin);
    out.setCertificateExpiresAt(time_of_seconds(all.certificate_ends));
    auto members = out.initMembers(static_cast<unsigned>(all.members.size()));
    for (unsigned i = 0; i < members.size(); ++i) fill_member_health(members[i], all.members[i]);
    auto problems = out.initProblems(static_cast<unsigned>(all.problems.size()));
    for (unsigned i = 0; i < problems.size(); ++i) {
      problems[i].setType(std::string{all.problems[i].kind->type});
      problems[i].setMember(all.problems[i].member);
      problems[i].setMessage(all.problems[i].message);
    }
  });
}

void sync_health_warnings(const services& with) {
  auto records = with.db.read();
  auto all = is_clustered(records) ? examine_cluster(records, *with.cluster) : health_facts{};
  auto patience = stale_access_time(records);
  bool is_cut_off =
      with.cluster->time_without_leader() > patience && std::chrono::steady_clock::now() - with.started > patience;
  std::erase_if(all.problems, [&](const health_problem& one) {
    return one.kind == &warnings::no_quorum ? !is_cut_off : one.kind != &warnings::address_missing && !all.now.leads();
  });
  for (auto* kind : health_warnings) {
    auto open = open_warnings(records, *kind);
    for (auto& one : all.problems)
      if (one.kind == kind && std::erase(open, one.url()) == 0) raise_warning(with, *kind, "", one.url(), one.message);
    for (auto& url : open) resolve_warning(with, *kind, "", url);
  }
}

std::chrono::seconds stale_access_time(const snapshot& records) {
  return std::chrono::seconds{std::max(server_number(records, "cluster.offline_threshold"), stale_access_seconds_min)};
}

outcome<void> check_access_is_fresh(const snapshot& records, const cluster_view& seen) {
  auto without = seen.time_without_leader();
  if (without == without.zero() || !is_clustered(records) || without <= stale_access_time(records)) return {};
  return fail(fault::unavailable, "This member has no quorum, so it cannot know whether your permissions still hold; "
                                  "use another member, or this member's local socket");
}

} // namespace troupe

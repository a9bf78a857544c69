#include "actors/cluster/rebalancing.hpp"

#include "actors/cluster/placement.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/commit.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/records/cluster_features.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "actors/records/move_records.hpp"
#include "messages/json.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "messages/message_copy.hpp"
#include "messages/try.hpp"

#include <caf/event_based_actor.hpp>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr warning_kind not_rebalanced_warning{"Automatic rebalancing has failed", schema::Warning::Severity::MODERATE};
constexpr size_t rebalancing_width = 4;                                      // instances at a time
constexpr std::chrono::nanoseconds plan_lifetime = std::chrono::minutes{15}; // for a job that is resumed
constexpr const char* rebalance_url = "/1.0/cluster/rebalance";
constexpr std::chrono::seconds timer_slack{5}; // so that jitter does not postpone a run to the next check

using loads_by_member = std::map<member_id, load_record>;

outcome<void> check_rebalance_limit(const char* name, uint32_t given) {
  auto* key = find_server_key(std::string{"cluster.rebalance."} + name);
  return given == 0 ? outcome<void>{} : check_value(*key, name, std::to_string(given));
}

/// The members that take part.
outcome<std::vector<member_facts>> members_to_rebalance(const snapshot& records,
                                                        schema::RebalancePost::Reader request) {
  TRY(check_clustered(records));
  TRY(check_rebalance_limit("batch", request.getBatch()));
  TRY(check_rebalance_limit("threshold", request.getThreshold()));
  if (!all_members_have_format(records, placement_format))
    return fail(fault::unsupported, "Rebalancing needs a newer release on all cluster members");
  auto out = all_members(records);
  std::erase_if(out, [](const member_facts& one) {
    return !one.online || one.state != member_state::ACTIVE || scheduler_of(one) == "manual";
  });
  return out;
}

outcome<loads_by_member> gather_loads(const services& with, const std::vector<member_facts>& members) {
  const auto request = member_wide_request(internal_header(), [](request_builder ask) { ask.setMeasureLoad(); });
  const std::vector<awaited<outcome<member_reply>>> replies(members.size());
  for (size_t i = 0; i < members.size(); ++i) call_member(with, members[i].id, request, replies[i]);

  loads_by_member loads;
  for (size_t i = 0; i < members.size(); ++i) {
    const auto reply = replies[i].get();
    if (!reply)
      return fail(reply.error().code,
                  "Cannot measure cluster member \"" + members[i].name + "\": " + reply.error().message);
    loads[members[i].id] = copy_of<schema::MemberLoad>(reply->view()->getLoad());
  }
  return loads;
}

struct balancing_move {
  std::string project, name, from, to;
  bool live;
  config_map context; // of its event

  std::string key() const { return in_project(project, name); }
};

balancing_move balancing_move_of(schema::RebalancePlan::Move::Reader move) {
  return {text(move.getProject()),
          text(move.getName()),
          text(move.getFrom()),
          text(move.getTo()),
          move.getLive(),
          {{"from", text(move.getFrom())}, {"to", text(move.getTo())}, {"reason", text(move.getReason())}}};
}

int64_t created_at(const auto& record) {
  return record.read([](auto fields) { return fields.getCreatedAt(); });
}

// The cooldown starts first, so that a move that fails does not restart the instance in every round.
outcome<void> move_for_balance(job_context& job, const balancing_move& move, bool is_resumed) {
  if (auto running = is_resumed ? find_move(job.records(), move.key()) : std::nullopt) {
    auto [source, operation] = running->read([](auto m) { return std::pair{m.getFrom(), text(m.getOperation())}; });
    TRY(job.await_at(source, operation, on_cancel::cancel));
  }
  auto spec = load<schema::InstanceSpec>(job.records(), table::instances, move.key());
  auto location = spec ? location_in(table::instances, spec->bytes()) : "";
  if (is_resumed && spec && shown_location(job.records(), location) == move.to) return {};
  if (is_resumed && spec && created_at(*spec) > created_at(job.operation()))
    return fail(fault::wrong_state, "Another instance has got its name");
  if (is_resumed && now_ns() - created_at(job.operation()) > plan_lifetime.count())
    return fail(fault::cancelled, "The plan is out of date after the daemon's restart; rebalance again");
  if (!spec || shown_location(job.records(), location) != move.from)
    return fail(fault::wrong_state, "The instance is no longer on cluster member \"" + move.from + '"');
  job.show("rebalance_progress", "Moving \"" + move.key() + "\" to \"" + move.to + '"');
  auto head = job.head_in(move.project);
  batch start{{},
              {last_move_now(move.key())},
              {lifecycle_event(*head, "instance", move.name, "instance-rebalancing", "/1.0/instances/" + move.name,
                               move.context)}};
  auto request = request_about(head, move.name, [&](request_builder ask) {
    auto wanted = ask.initMoveInstance();
    wanted.setTo(move.to);
    wanted.setLive(move.live);
  });
  TRY(job.commit(start));
  return job.run_at(member_at(location), request, on_cancel::cancel);
}

// Instances with their own ID range move one at a time, as in an evacuation.
outcome<void> run_rebalancing(job_context& job, const rebalance_record& plan, bool is_resumed) {
  std::vector<resource_task> tasks;
  plan.read([&](schema::RebalancePlan::Reader all) {
    auto records = job.records();
    for (auto one : all.getMoves()) {
      auto move = balancing_move_of(one);
      auto spec = load<schema::InstanceSpec>(records, table::instances, move.key());
      tasks.push_back({move.key(), [&job, move, is_resumed] { return move_for_balance(job, move, is_resumed); },
                       spec && plan_for(records, *spec).needs_own_id_range});
    }
  });
  return job.step({"instances", "Move the instances"}, [&] {
    return run_tasks(job, "instances", tasks, rebalancing_width, "Some instances could not be moved");
  });
}

} // namespace

outcome<rebalance_record> find_rebalancing(services& with, const message<schema::RebalancePost>& request) {
  const auto members = TRY(members_to_rebalance(with.db.read(), *request.view()));
  const auto loads = TRY(gather_loads(with, members));
  return run_blocking(with.blocking, [&]() -> outcome<rebalance_record> {
    const auto input = read_rebalance_input(with.db.read(), loads, *request.view(), now_seconds());
    return plan_rebalancing(input);
  });
}

job_request rebalancing_job(const rebalance_record& plan, std::shared_ptr<const header> head) {
  return {{.kind = "cluster.rebalance",
           .description = "Rebalancing cluster",
           .entity = rebalance_entity,
           .head = std::move(head),
           .metadata = "{\"plan\":" + to_json(changed(plan, [](auto shown) { shown.initMembers(0); })) + '}'},
          {},
          [plan](job_context& job) { return run_rebalancing(job, plan, false); }};
}

outcome<void> resume_rebalancing(job_context& job) {
  auto metadata = job.operation().read([](auto op) { return parse_json(view(op.getMetadata())); });
  return run_rebalancing(job, TRY(message_from<schema::RebalancePlan>(metadata.at("plan"))), true);
}

void rebalance_timer::check() {
  const std::chrono::minutes interval{server_number(with_.db.read(), "cluster.rebalance.interval")};
  if (runs_.is_running()) return;
  if (interval.count() == 0 || !with_.cluster->now().leads()) {
    last_.reset();
    return report({});
  }
  const auto now = std::chrono::steady_clock::now();
  if (last_ && now - *last_ < interval - timer_slack) return;
  last_ = now;
  runs_.request();
}

outcome<void> rebalance_timer::rebalance() {
  const auto plan = TRY(find_rebalancing(with_, {}));
  if (plan.view()->getMoves().size() == 0) return {};
  return run_operation(self_, with_, role::moves, rebalancing_job(plan, internal_header()));
}

void rebalance_timer::report(const outcome<void>& how) {
  if (!how && how.error().code != fault::busy && how.error().code != fault::cancelled)
    raise_warning(with_, not_rebalanced_warning, "", rebalance_url, how.error().message);
  else if (how && !open_warnings(with_.db.read(), not_rebalanced_warning).empty())
    resolve_warning(with_, not_rebalanced_warning, "", rebalance_url);
}

} // namespace troupe

#include "actors/cloud/change_plan.hpp"
#include "actors/cloud/cloud.hpp"
#include "actors/cloud/cloud_job.hpp"
#include "actors/cloud/cloud_records.hpp"
#include "actors/cloud/cloud_view.hpp"
#include "actors/cloud/coordinator.hpp"
#include "actors/cloud/damage.hpp"
#include "actors/cloud/health_checks.hpp"
#include "actors/cloud/inventory.hpp"
#include "actors/cloud/job_launch.hpp"
#include "actors/cloud/loss_forecast.hpp"
#include "actors/cloud/member_share.hpp"
#include "actors/cluster/follower.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/networks/repair_loop.hpp"
#include "actors/operations/operation_record.hpp"
#include "backends/cloud/service_files.hpp"
#include "messages/cloud.capnp.h"
#include "messages/json.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/loop.hpp"

#include <caf/event_based_actor.hpp>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

using namespace cloud;
using namespace std::chrono_literals;
using steady = std::chrono::steady_clock;

constexpr auto starting_grace = 30s; // for which something that is not up yet raises no warning
constexpr auto first_cloud_retry = 200ms, last_cloud_retry = 5000ms;

struct cloud_data {
  cloud_host& host;
  caf::event_based_actor* self;
  std::shared_ptr<repair_loop> share = {}, coordinator = {}, installer = {};
  std::shared_ptr<job_set> jobs = {};
  bool is_used = false, is_beginning = false;
  std::optional<health_checks> health = {};
};
using cloud_ptr = std::shared_ptr<cloud_data>;

/// For a fiber. Repairs do not wait behind long work.
template <outcome<void> (*Work)(cloud_host&)>
outcome<void> on_general_thread(cloud_host& host) {
  return run_blocking(host.with.blocking, [&] { return Work(host); });
}

// Neither Ceph nor OVN reports that it has come up, so an unfinished run is repeated.
std::shared_ptr<repair_loop> make_loop(const cloud_ptr& me, std::shared_ptr<repair_loop> cloud_data::*slot,
                                       const warning_kind& warning, outcome<void> (*work)(cloud_host&)) {
  auto failing_since = std::make_shared<std::optional<steady::time_point>>();
  auto run = [weak = std::weak_ptr{me}, slot, work,
              failing_since](std::function<void(const repair_loop::result&)> then) {
    auto alive = weak.lock();
    if (!alive) return;
    alive->jobs->spawn(internal_header(), [=](job_context&) {
      auto done = without_exceptions([&] { return work(alive->host); });
      if (auto left = time_until_lost(alive->host.with.db.read()); left && slot == &cloud_data::coordinator)
        alive->coordinator->start_after(*left);
      if (done) {
        failing_since->reset();
        return then({});
      }
      auto failing_for = steady::now() - failing_since->value_or(steady::now());
      if (!*failing_since) *failing_since = steady::now();
      bool is_early =
          (done.error().code == fault::unavailable || done.error().code == fault::busy) && failing_for < starting_grace;
      then({false, is_early ? "" : done.error().message});
      ((*alive).*slot)->start_after(std::clamp<steady::duration>(failing_for / 8, first_cloud_retry, last_cloud_retry));
    });
  };
  return std::make_shared<repair_loop>(me->host.with, me->self, repair_loop::subject{warning, "", "/1.0/cloud"}, run);
}

outcome<operation_record> begin_in_turn(const cloud_ptr& me, const change_request& asked, job_context& job) {
  TRY(job.wait([&] { return !me->is_beginning; }));
  me->is_beginning = true;
  auto begun = without_exceptions([&] { return begin_job(job, *me->jobs, me->host, asked); });
  me->is_beginning = false;
  me->jobs->notify();
  return begun;
}

// `cloud status` names the command, which then shows why this was refused.
void recover_if_due(const cloud_ptr& me) {
  auto now = me->host.with.cluster->now();
  if (!now.current || now.leader == 0 || me->is_beginning || !needs_recovery(me->host.with.db.read()) ||
      running_job(me->host))
    return;
  if (auto online = online_members(me->host.with.db.read()); online.empty() || online.front() != now.self) return;
  me->jobs->spawn(internal_header(),
                  [me](job_context& job) { static_cast<void>(begin_in_turn(me, {"recover"}, job)); });
}

// Neither Ceph nor OVN calls a client when it is unwell. The round after the cloud's deletion resolves the warnings.
void schedule_health_checks(const cloud_ptr& me) {
  auto round = [me](job_context& job) {
    recover_if_due(me);
    bool is_last = !job.records().get(table::cloud, spec_key);
    auto done = without_exceptions([&] {
      return job.blocking([&]() -> outcome<void> {
        me->health->run(me->host);
        return {};
      });
    });
    if (!done) log().warn("The cloud's health is unknown: {}", done.error().message);
    is_last ? me->health.reset() : schedule_health_checks(me);
  };
  if (!me->health) me->health.emplace();
  send_later(me->self, health_checks::period, resume{[me, round] { me->jobs->spawn(internal_header(), round); }});
}

/// False on a server that has never had anything of a cloud, where no thread is started.
bool has_cloud(const cloud_ptr& me) {
  return me->is_used = me->is_used || me->host.with.db.read().get(table::cloud, spec_key).has_value();
}

void follow_standing(const cloud_ptr& me) {
  me->jobs->notify();
  if (!has_cloud(me)) return;
  if (!me->health) schedule_health_checks(me);
  for (auto& loop : {me->share, me->coordinator, me->installer}) loop->request_soon();
  recover_if_due(me);
}

void follow_cloud_records(const cloud_ptr& me, const std::set<record_key>& changed) {
  me->jobs->notify();
  auto is_cloud = [](auto& one) { return one.first == table::cloud && one.second != job_key; };
  if (std::ranges::none_of(changed, is_cloud) || !has_cloud(me)) return;
  if (!me->health) schedule_health_checks(me);
  me->coordinator->request_soon();
  if (std::ranges::none_of(changed, [&](auto& one) { return is_cloud(one) && !one.second.starts_with(status_prefix); }))
    return;
  me->share->request_soon();
  me->installer->request_soon();
}

template <class Schema>
change_request request_in(const message<Schema>& body) {
  return request_from(parse_json(to_json(body)));
}

/// Answers with what `work` returns on a blocking thread.
template <class Reply, class Work>
reply_promise<Reply> answer_from_thread(const cloud_ptr& me, Work work) {
  return me->jobs->reply_with<Reply>(internal_header(), [&host = me->host, work](job_context& job) {
    return job.blocking([&]() -> outcome<Reply> { return work(host); });
  });
}

} // namespace

caf::behavior cloud_actor(caf::event_based_actor* self, cloud_host& host) {
  auto me = std::make_shared<cloud_data>(cloud_data{host, self});
  me->jobs = job_set::make(self, host.with, role::cloud, std::bind_front(run_stored_job, std::ref(host)));
  me->share = make_loop(me, &cloud_data::share, service_down, on_general_thread<apply_share>);
  me->coordinator = make_loop(me, &cloud_data::coordinator, change_stuck, on_general_thread<coordinate>);
  me->installer = make_loop(me, &cloud_data::installer, upgrade_stuck, install_upgrades);
  me->is_used = path_exists(host.processes.directory());
  follow_standing(me);
  handlers own{
      [me](standing_changed) { follow_standing(me); },
      [me](const records_changed& told) { follow_cloud_records(me, told.which); },
      [me](service_changed) { me->share->request_soon(); },
      [me](prepare_ceph_client) -> sure_promise { return answer_from_thread<void>(me, write_client_files).untyped(); },
      [me](view_cloud) {
        return answer_from_thread<view_cloud::reply_type>(
            me, [](auto& on) { return message_from<schema::Cloud>(view_of_cloud(on)); });
      },
      [me](const view_inventory& request) {
        return answer_from_thread<view_inventory::reply_type>(me, [request](cloud_host& on) {
          return own_inventory(on.with, request.disks).and_then([](auto&& has) {
            return message_from<schema::CloudInventory>(json_of(has));
          });
        });
      },
      [me](const view_loss& asked) {
        return answer_from_thread<view_loss::reply_type>(me, [asked](cloud_host& on) {
          return forecast_loss(on, asked.members, asked.domain).and_then([](const auto& found) {
            return message_from<schema::LossForecast>(found);
          });
        });
      },
      [me](const plan_cloud_change& asked) {
        return answer_from_thread<plan_cloud_change::reply_type>(me, [asked](cloud_host& on) {
          return plan_change(on, request_in(asked.request)).and_then([&](const planned_change& plan) {
            return message_from<schema::CloudPlan>(shown_plan(on.with.db.read(), plan)).map([&](const auto& shown) {
              return changed(shown, [&](schema::CloudPlan::Builder out) {
                fill(out.initConsequences(count(plan.destroyed)), plan.destroyed);
                out.setDigest(digest_of(plan.destroyed));
              });
            });
          });
        });
      },
      [me](const change_cloud& asked) {
        return me->jobs->reply_with<operation_record>(
            asked.request.head, std::bind_front(begin_in_turn, me, request_in(asked.request.body)));
      },
  };
  return std::move(own).with(me->jobs->messages());
}

} // namespace troupe

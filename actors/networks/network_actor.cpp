#include "actors/networks/host_setup.hpp"
#include "actors/networks/network_data.hpp"
#include "actors/networks/setup_reader.hpp"
#include "actors/records/network_records.hpp"
#include "messages/try.hpp"
#include "net/links.hpp"
#include "runtime/base/text.hpp"

#include <caf/event_based_actor.hpp>
#include <filesystem>

namespace troupe {
namespace {

using severity = schema::Warning::Severity;
constexpr warning_kind network_unavailable{"Network unavailable", severity::HIGH};
constexpr warning_kind firewall_blocks{"Another firewall blocks a network", severity::HIGH};
constexpr warning_kind acls_incomplete{"ACLs are not fully enforced", severity::MODERATE};
constexpr warning_kind resolver_failed{"The host cannot resolve the names of instances", severity::LOW};

using setup_ptr = std::shared_ptr<const network_setup>;

outcome<driven_ptr> driven(const network_data& me, outcome<managed_network> network) {
  if (!network) return tl::unexpected{network.error()};
  auto* driver = me.with.network_drivers(network->type);
  if (driver == nullptr) return fail(fault::unsupported, "Unknown network type \"" + network->type + '"');
  return std::make_shared<const driven_network>(driven_network{std::move(*network), driver});
}

// ---- on the host: one change after the other, so that what is removed does not come back

void change_in_turn(const network_ptr& me, std::function<void()> change) {
  if (me->changing) return me->changes.push_back(std::move(change));
  me->changing = true;
  change();
}

void finish_change(const network_ptr& me) {
  me->changing = false;
  if (me->changes.empty()) return;
  auto next = std::move(me->changes.front());
  me->changes.pop_front();
  change_in_turn(me, std::move(next));
}

// Work for a blocking thread that must not overlap a change. It is skipped if the network has been removed.
template <class Work, class Then>
void between_changes(const network_ptr& me, Work work, Then then) {
  change_in_turn(me, [me, work, then] {
    if (!me->applied) return finish_change(me);
    on_urgent_thread(
        me->self, me->with, [work, on = me->now, setup = me->applied] { return work(*on->driver, *setup); },
        [me, then](const auto& result) {
          then(result);
          finish_change(me);
        });
  });
}

// ---- other firewalls

// On a host whose rules change all the time, the probes become rarer while their result stays the same.
void check_firewalls_soon(const network_ptr& me) {
  constexpr std::chrono::milliseconds first_pause{250}, pause_max{8000}, calm_after{30'000};
  auto& checks = me->foreign;
  if (!me->with.kernel || std::exchange(checks.scheduled, true)) return;
  bool is_busy = std::chrono::steady_clock::now() - checks.last < calm_after;
  checks.pause = is_busy ? std::clamp(2 * checks.pause, first_pause, pause_max) : first_pause;
  auto report = [me](const outcome<finding>& found) {
    if (!found) return log().warn("Network {}: {}", me->id.name, found.error().message);
    auto message = found->status == finding::error ? found->message : "";
    if (!message.empty() && !found->fix.empty()) message += ". To allow it, run: " + joined(found->fix, "; ");
    if (message != me->foreign.found) me->foreign.pause = {};
    if (message.empty() || message != me->foreign.found) me->warn(firewall_blocks, message);
    me->foreign.found = message;
  };
  send_later(me->self, checks.pause, resume{[me, report] {
               me->foreign.scheduled = false;
               me->foreign.last = std::chrono::steady_clock::now();
               between_changes(
                   me, [](auto& driver, auto& setup) { return driver.check_firewalls(setup); }, report);
             }});
}

// ---- applying

struct apply_job {
  services& with;
  driven_ptr on;
  setup_ptr before;
  firewall_table rules; // of `before`
  std::shared_ptr<acl_hits> hits;
  int link_index;
  bool repeats; // `before` is applied again, instead of what the records say
  bool is_new;
};

struct apply_result {
  setup_ptr setup;
  network_applied applied;
  std::vector<std::string> command; // of its service
  std::string acl_gap;
  firewall_table rules = {};
  bool rules_changed = false;
};

outcome<network_setup> setup_for(const apply_job& job) {
  if (job.on->driver->traits().is_logical) return network_setup{job.on->network};
  auto out = job.repeats ? *job.before : TRY(read_setup(job.with.db.read(), *job.on->driver, job.on->network));
  out.link_index = job.link_index;
  out.prunes = !job.before || job.before->network.config != out.network.config;
  if (out.acls.logs()) out.log_group = TRY(job.hits->open());
  return out;
}

// The firewall comes first, so that no packet passes without its ACLs. If damaged ACLs cannot be restored, the bridge
// goes down. A client that creates a network hears why it cannot be served; an existing one tries again until it can.
outcome<apply_result> apply_on_host(const apply_job& job) {
  auto& driver = *job.on->driver;
  auto setup = TRY(setup_for(job));
  apply_result out{.acl_gap = prepare_kernel_for_acls(setup)};
  bool was_damaged = false;
  if (driver.traits().has_rules) {
    auto rules = TRY(driver.firewall(setup));
    auto written = apply_firewall(firewall_name(job.with.dir, setup.network.id()), rules);
    if (!written && setup.acls.filters() && (job.repeats || !job.before)) set_link_down(driver.link(setup.network));
    was_damaged = TRY(std::move(written));
    out.rules_changed = !job.repeats && job.before && rules != job.rules;
    out.rules = std::move(rules);
  }
  out.applied = TRY(driver.apply(setup));
  if (was_damaged) out.applied.changes.emplace_back("restored the firewall rules");
  setup.link_index = out.applied.link_index;
  out.setup = std::make_shared<network_setup>(std::move(setup));
  if (auto* service = job.on->service()) {
    out.command = TRY(service->command(job.on->network, out.applied.link_index));
    std::error_code none; // a process from before a restore of the database is adopted, and has the ports
    bool may_run = std::filesystem::exists(service->note(job.on->network), none);
    if (job.is_new && !may_run && !out.command.empty()) TRY(service->check_free(job.on->network));
  }
  return out;
}

void follow_port(const network_ptr& me, const std::string& port) {
  between_changes(
      me, [port](auto& driver, auto& setup) { return driver.port_added(setup, port); },
      [me](const outcome<void>& done) {
        if (!done) log().warn("Network {}: {}", me->id.name, done.error().message);
      });
}

// Before the network is applied, so that no change is missed.
void watch_host(const network_ptr& me, const driven_network& on) {
  host_watch::interest wanted{on.driver->watched_links(on.network), link_changed | route_removed | port_added,
                              firewall_name(me->with.dir, me->id), on.driver->traits().has_rules};
  if (!me->with.kernel || on.driver->traits().is_logical || (me->watch && wanted == me->watched)) return;
  me->watched = wanted;
  auto react = [weak = std::weak_ptr{me}](const host_watch::notice& it) {
    auto alive = weak.lock();
    if (!alive || !alive->watch) return;
    if (it.what == host_watch::notice::foreign_rules) return check_firewalls_soon(alive);
    if (it.what == host_watch::notice::damage) {
      if (!it.name.empty()) alive->damaged_by = it.name;
      return alive->repairs->request();
    }
    if (alive->changing || (alive->applied && !alive->applied->listeners.empty())) follow_port(alive, it.name);
  };
  me->watch = me->with.kernel->subscribe(wanted, [actor = handle_of(me->self), react](const host_watch::notice& it) {
    post(actor, resume{[react, it] { react(it); }});
  });
}

void follow_resolver(const network_ptr& me, const driven_network& on) {
  auto settings = resolver_settings(*on.driver, on.network, me->link_index);
  if (!me->with.kernel || std::exchange(me->resolver, settings) == settings) return;
  between_changes(
      me, [settings](auto& driver, auto& setup) { return configure_resolver(driver.link(setup.network), settings); },
      [me](const outcome<void>& done) { me->warn(resolver_failed, done ? "" : done.error().message); });
}

void serve(const network_ptr& me, const driven_ptr& on, const apply_result& done, bool is_first) {
  auto* service = on->service();
  if (!service) return;
  me->served->serve({done.command, service->note(on->network), [on] { return on->service()->check_free(on->network); },
                     [service](int code) { return service->reason(code); }});
  if (done.applied.reload || is_first) me->served->reload(); // the last daemon may have died before it could
  with_hosts(me, [me, on] { me->names->follow(*on->driver, on->network); });
}

void report_repair(const network_ptr& me, const repair_list& changes) {
  config_map context{{"repairs", joined(changes, ", ")}};
  if (auto program = std::exchange(me->damaged_by, {}); !program.empty()) context["program"] = program;
  header head;
  head.project = me->id.project;
  log().warn("Network {} was repaired: {}", me->id.name, context["repairs"]);
  propose_quietly(me->self, me->with,
                  {{}, {}, {lifecycle_event(head, "network", me->id.name, "network-repaired", me->id.url(), context)}});
}

void enter_applied(const network_ptr& me, const driven_ptr& on, const apply_result& done, bool repeats) {
  bool is_first = !std::exchange(me->applied, done.setup);
  me->link_index = done.applied.link_index;
  me->rules = done.rules;
  serve(me, on, done, is_first && !repeats);
  follow_resolver(me, *on);
  if (repeats) return;
  me->health->follow(done.setup->listeners);
  if (std::exchange(me->acl_gap, done.acl_gap) != done.acl_gap || is_first) me->warn(acls_incomplete, done.acl_gap);
  if (done.setup->prunes && on->driver->traits().has_rules) check_firewalls_soon(me);
}

void log_failure(const network_ptr& me, const outcome<void>& done) {
  if (!done) log().error("Network {}: {}", me->id.name, done.error().message);
}

// The kernel walks its whole table of connections without a pause, which would delay the reply to an ACL change. A
// series of changes shares one walk.
void end_denied_flows_soon(const network_ptr& me) {
  constexpr std::chrono::milliseconds pause{50};
  if (std::exchange(me->ends_flows_soon, true)) return;
  send_later(me->self, pause, resume{[me] {
               me->ends_flows_soon = false;
               between_changes(
                   me, [](auto&, auto& setup) { return forget_stale_flows(setup, setup); },
                   [me](const outcome<void>& done) { log_failure(me, done); });
             }});
}

// In the network's turn, which it ends.
void apply(const network_ptr& me, const driven_ptr& on, bool repeats, bool is_new,
           const std::function<void(const outcome<network_applied>&)>& then) {
  me->now = on; // NICs may be attached before it is there
  watch_host(me, *on);
  apply_job job{me->with, on, me->applied, me->rules, me->hits, me->link_index, repeats, is_new};
  auto back = [me, on, repeats, before = me->applied, then](const outcome<apply_result>& done) {
    if (!repeats) me->is_behind = !done;
    if (done) enter_applied(me, on, *done, repeats);
    auto reply = [then, applied = done.map([](auto& it) { return it.applied; })] { then(applied); };
    bool changed = done && done->rules_changed;
    if (changed && (!before->listeners.empty() || !done->setup->listeners.empty()))
      return on_urgent_thread(
          me->self, me->with, [before, now = me->applied] { return forget_stale_flows(*before, *now); },
          [me, reply](const outcome<void>& ended) {
            log_failure(me, ended);
            reply();
            finish_change(me);
          });
    if (changed && (done->setup->acls.filters() || is_isolated(on->network.config))) end_denied_flows_soon(me);
    reply();
    finish_change(me);
  };
  on_urgent_thread(
      me->self, me->with, [job] { return apply_on_host(job); }, back);
}

std::string problem_of(const outcome<network_applied>& done) { return done ? done->problem : done.error().message; }

// A repair restores the last setup, so that a change that is committed meanwhile does not count as damage.
void repair(const network_ptr& me, const std::function<void(const repair_loop::result&)>& then) {
  change_in_turn(me, [me, then] {
    bool repeats = me->applied && !me->is_behind;
    auto on = repeats ? me->now
                      : driven(*me, find_network(me->with.db.read(), me->id, me->with.dir.networks)).value_or(nullptr);
    if (!me->now || !on) {
      then({});
      return finish_change(me);
    }
    apply(me, on, repeats, false, [me, then](const outcome<network_applied>& done) {
      bool changed = done && !done->changes.empty();
      if (changed) report_repair(me, done->changes);
      then({changed, problem_of(done)});
    });
  });
}

// A network that is not committed yet.
void create(const network_ptr& me, const managed_network& wanted, const reply_promise<void>& promise) {
  auto on = driven(*me, wanted);
  if (!on) {
    promise.deliver(on.error());
    return finish_change(me);
  }
  apply(me, *on, false, !me->served->serves(),
        [promise](const outcome<network_applied>& done) { answer(promise, done.map([](auto&) {})); });
}

outcome<void> remove_from_host(const services& with, const driven_network& it) {
  TRY(it.driver->remove(it.network));
  if (it.driver->traits().has_rules) TRY(apply_firewall(firewall_name(with.dir, it.network.id()), {}));
  std::error_code ignored;
  std::filesystem::remove_all(it.network.dir, ignored);
  return {};
}

void forget_state(const network_ptr& me) {
  me->now.reset();
  me->applied.reset();
  me->hosts.reset();
  me->watch.reset();
  me->link_index = 0;
  me->repairs->note({});
  me->health->stop();
  me->names->stop();
  for (auto* kind : {&firewall_blocks, &acls_incomplete, &resolver_failed}) me->warn(*kind, {});
  batch change;
  erase_all(change, me->with.db.read(), table::network_status, me->id.key() + '/');
  if (!change.writes.empty()) propose_quietly(me->self, me->with, change);
}

void take_down(const network_ptr& me, const managed_network& what, const reply_promise<void>& promise) {
  auto it = me->now ? outcome<driven_ptr>{me->now} : driven(*me, what);
  auto finish = [me, promise](const outcome<void>& done) {
    answer(promise, done);
    finish_change(me);
  };
  if (!it) return finish(tl::unexpected{it.error()});
  forget_state(me);
  auto remove = [me, it = *it, finish] {
    on_blocking_thread(
        me->self, me->with, [&with = me->with, it] { return remove_from_host(with, *it); }, finish);
  };
  (*it)->service() ? me->served->end((*it)->service()->note((*it)->network), remove) : remove();
}

network_ptr make_network_data(caf::event_based_actor* self, services& with, const network_id& id) {
  auto served = std::make_shared<service_keeper>(with, self, warnings::no_dnsmasq, id.project, id.url());
  auto me = std::make_shared<network_data>(network_data{with, self, id, std::move(served)});
  std::weak_ptr weak = me;
  me->repairs =
      std::make_shared<repair_loop>(with, self, repair_loop::subject{network_unavailable, id.project, id.url()},
                                    [weak](const auto& then) { repair(weak.lock(), then); });
  me->health = std::make_shared<health_checker>(with, self, id, [weak] { refresh_network(weak.lock(), [](auto&) {}); });
  me->names = std::make_shared<name_publisher>(with, self, [weak] {
    auto& hosts = weak.lock()->hosts;
    return hosts ? hosts->all() : name_publisher::host_list{};
  });
  me->hits = std::make_shared<acl_hits>(with, id);
  return me;
}

} // namespace

// Requests that wait together share one run.
void refresh_network(const network_ptr& me, when_done then) {
  me->when_refreshed.push_back(std::move(then));
  if (me->when_refreshed.size() > 1) return;
  change_in_turn(me, [me] {
    auto tell_all = [waiting = std::exchange(me->when_refreshed, {})](const outcome<void>& done) {
      for (auto& each : waiting) each(done);
    };
    auto on = driven(*me, find_network(me->with.db.read(), me->id, me->with.dir.networks));
    if (!on) {
      tell_all(on.error().code == fault::not_found ? outcome<void>{} : tl::unexpected{on.error()}); // deleted meanwhile
      return finish_change(me);
    }
    apply(me, *on, false, false, [me, tell_all](const outcome<network_applied>& done) {
      if (me->with.kernel) me->repairs->note(problem_of(done));
      tell_all(done.map([](auto&) {}));
    });
  });
}

caf::behavior network(caf::event_based_actor* self, services& with, network_id id) {
  auto me = make_network_data(self, with, id);
  self->attach_functor([me] {
    me->served->forget();
    me->watch.reset();
    me->names->stop();
    me->hits->close();
    me->changes.clear();
    me->when_refreshed.clear();
  });
  return envelope_handlers(
      [me](const apply_network& request) {
        reply_promise<void> promise = promise_of(me->self);
        if (request->hasWanted())
          change_in_turn(me, [me, wanted = decode(request->getWanted()), promise] { create(me, wanted, promise); });
        else
          refresh_network(me, [promise](const outcome<void>& done) { answer(promise, done); });
        return promise;
      },
      [me](const take_down_network& request) {
        reply_promise<void> promise = promise_of(me->self);
        change_in_turn(me, [me, what = decode(request->getNetwork()), promise] { take_down(me, what, promise); });
        return promise;
      },
      [me](const attach_nic& request) {
        reply_promise<host_addresses_reply> promise = promise_of(me->self);
        attach(me, request, promise);
        return promise;
      },
      [me](const detach_nic& request) {
        reply_promise<void> promise = promise_of(me->self);
        detach(me, request->getKey(), [promise](const outcome<void>& done) { answer(promise, done); });
        return promise;
      },
      [me](const forget_host& request) {
        reply_promise<void> promise = promise_of(me->self);
        with_hosts(me, [me, request, promise] { forget(me, request, promise); });
        return promise;
      },
      [](const resume& back) { back.run(); });
}

} // namespace troupe

#include "actors/networks/host_setup.hpp"
#include "actors/networks/network_data.hpp"
#include "actors/networks/setup_reader.hpp"
#include "actors/records/network_records.hpp"
#include "messages/try.hpp"
#include "net/links.hpp"
#include "runtime/base/text.hpp"
#include "runtime/invariant.hpp"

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

/// Runs `work(driver, setup)` between the changes of the network. nullopt: the network has been removed.
template <class Work>
auto between_changes(network_data& me, Work work) {
  using result = std::optional<std::invoke_result_t<Work, const network_driver&, const network_setup&>>;
  const auto locked = me.changing.lock();
  if (!me.applied) return result{};
  return result{
      run_blocking(*me.with.urgent, [&work, on = me.now, setup = me.applied] { return work(*on->driver, *setup); })};
}

// ---- other firewalls

void check_firewalls(network_data& me) {
  auto& checks = me.foreign;
  checks.scheduled = false;
  checks.last = std::chrono::steady_clock::now();
  const auto checked = between_changes(me, [](auto& driver, auto& setup) { return driver.check_firewalls(setup); });
  if (!checked) return;
  const auto& found = *checked;
  if (!found) return log().warn("Network {}: {}", me.id.name, found.error().message);

  auto message = found->status == finding::error ? found->message : "";
  if (!message.empty() && !found->fix.empty()) message += ". To allow it, run: " + joined(found->fix, "; ");
  if (message != checks.found) checks.pause = {};
  if (message.empty() || message != checks.found) me.warn(firewall_blocks, message);
  checks.found = message;
}

// On a host whose rules change all the time, the probes become rarer while their result stays the same.
void check_firewalls_soon(network_data& me) {
  constexpr std::chrono::milliseconds first_pause{250}, pause_max{8000}, calm_after{30'000};
  auto& checks = me.foreign;
  if (me.with.kernel == nullptr || std::exchange(checks.scheduled, true)) return;
  const bool is_busy = std::chrono::steady_clock::now() - checks.last < calm_after;
  checks.pause = is_busy ? std::clamp(2 * checks.pause, first_pause, pause_max) : first_pause;
  me.fibers.start_after(checks.pause, [&me] { check_firewalls(me); });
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

void handle_notice(network_data& me, const host_watch::notice& notice) {
  if (!me.watch) return;
  if (notice.what == host_watch::notice::foreign_rules) return check_firewalls_soon(me);
  if (notice.what == host_watch::notice::damage) {
    if (!notice.name.empty()) me.damaged_by = notice.name;
    return me.repairs->request();
  }
  if (!me.changing.is_locked() && (!me.applied || me.applied->listeners.empty())) return;
  const auto followed =
      between_changes(me, [&](auto& driver, auto& setup) { return driver.port_added(setup, notice.name); });
  if (followed && !*followed) log().warn("Network {}: {}", me.id.name, followed->error().message);
}

// Before the network is applied, so that no change is missed.
void watch_host(network_data& me, const driven_network& on) {
  const host_watch::interest wanted{on.driver->watched_links(on.network), link_changed | route_removed | port_added,
                                    firewall_name(me.with.dir, me.id), on.driver->traits().has_rules};
  if (me.with.kernel == nullptr || on.driver->traits().is_logical || (me.watch && wanted == me.watched)) return;
  me.watched = wanted;
  me.watch = me.with.kernel->subscribe(
      wanted, me.fibers.callback<const host_watch::notice&>([&me](const auto& notice) { handle_notice(me, notice); }));
}

void follow_resolver(network_data& me, const driven_network& on) {
  const auto settings = resolver_settings(*on.driver, on.network, me.link_index);
  if (me.with.kernel == nullptr || std::exchange(me.resolver, settings) == settings) return;
  me.fibers.run([&me, settings] {
    const auto configured = between_changes(
        me, [&](auto& driver, auto& setup) { return configure_resolver(driver.link(setup.network), settings); });
    if (configured) me.warn(resolver_failed, *configured ? "" : configured->error().message);
  });
}

void serve(network_data& me, const driven_ptr& on, const apply_result& done, bool is_first) {
  const auto* service = on->service();
  if (service == nullptr) return;
  me.served->serve({done.command, service->note(on->network), [on] { return on->service()->check_free(on->network); },
                    [service](int code) { return service->reason(code); }});
  if (done.applied.reload || is_first) me.served->reload(); // the last daemon may have died before it could
  me.fibers.run([&me, on] {
    load_hosts(me);
    me.names->follow(*on->driver, on->network);
  });
}

void report_repair(network_data& me, const repair_list& changes) {
  config_map context{{"repairs", joined(changes, ", ")}};
  if (auto program = std::exchange(me.damaged_by, {}); !program.empty()) context["program"] = program;
  log().warn("Network {} was repaired: {}", me.id.name, context["repairs"]);
  const header server{.project = me.id.project};
  propose_quietly(
      me.self, me.with,
      {.events = {lifecycle_event(server, "network", me.id.name, "network-repaired", me.id.url(), context)}});
}

void enter_applied(network_data& me, const driven_ptr& on, const apply_result& done, bool repeats) {
  check_invariant(me.now == on, "a network is not replaced or removed while it is applied");
  const bool is_first = !std::exchange(me.applied, done.setup);
  me.link_index = done.applied.link_index;
  me.rules = done.rules;
  serve(me, on, done, is_first && !repeats);
  follow_resolver(me, *on);
  if (repeats) return;
  me.health->follow(done.setup->listeners);
  if (std::exchange(me.acl_gap, done.acl_gap) != done.acl_gap || is_first) me.warn(acls_incomplete, done.acl_gap);
  if (done.setup->prunes && on->driver->traits().has_rules) check_firewalls_soon(me);
}

void log_failure(const network_data& me, const outcome<void>& done) {
  if (!done) log().error("Network {}: {}", me.id.name, done.error().message);
}

// The kernel walks its whole table of connections without a pause, which would delay the reply to an ACL change. A
// series of changes shares one walk.
void end_denied_flows_soon(network_data& me) {
  constexpr std::chrono::milliseconds pause{50};
  if (std::exchange(me.ends_flows_soon, true)) return;
  me.fibers.start_after(pause, [&me] {
    me.ends_flows_soon = false;
    if (const auto ended = between_changes(me, [](auto&, auto& setup) { return forget_stale_flows(setup, setup); }))
      log_failure(me, *ended);
  });
}

// Connections that were tracked under the former rules would go on.
void end_stale_flows(network_data& me, const network_setup& before, const network_setup& after) {
  if (!before.listeners.empty() || !after.listeners.empty())
    log_failure(me, run_blocking(*me.with.urgent, [&] { return forget_stale_flows(before, after); }));
  else if (after.acls.filters() || is_isolated(after.network.config))
    end_denied_flows_soon(me);
}

outcome<network_applied> apply(network_data& me, const driven_ptr& on, bool repeats, bool is_new) {
  check_invariant(me.changing.is_locked(), "a network is applied only in its turn");
  check_invariant(!repeats || me.applied, "only an applied setup is repeated");
  me.now = on; // NICs may be attached before it is there
  watch_host(me, *on);

  const apply_job job{me.with, on, me.applied, me.rules, me.hits, me.link_index, repeats, is_new};
  const auto done = run_blocking(*me.with.urgent, [&job] { return apply_on_host(job); });
  if (!repeats) me.is_behind = !done;
  if (!done) return tl::unexpected{done.error()};

  enter_applied(me, on, *done, repeats);
  if (done->rules_changed) end_stale_flows(me, *job.before, *done->setup);
  return done->applied;
}

std::string problem_of(const outcome<network_applied>& done) { return done ? done->problem : done.error().message; }

outcome<driven_ptr> find_recorded(const network_data& me) {
  return driven(me, find_network(me.with.db.read(), me.id, me.with.dir.networks));
}

// A repair restores the last setup, so that a change that is committed meanwhile does not count as damage.
repair_loop::result repair(network_data& me) {
  const auto locked = me.changing.lock();
  const bool repeats = me.applied && !me.is_behind;
  const auto on = repeats ? me.now : find_recorded(me).value_or(nullptr);
  if (!me.now || !on) return {};

  const auto done = apply(me, on, repeats, false);
  const bool has_changed = done && !done->changes.empty();
  if (has_changed) report_repair(me, done->changes);
  return {has_changed, problem_of(done)};
}

outcome<void> apply_record(network_data& me) {
  const auto on = find_recorded(me);
  if (!on && on.error().code == fault::not_found) return {}; // it was deleted meanwhile
  if (!on) return tl::unexpected{on.error()};
  const auto done = apply(me, *on, false, false);
  if (me.with.kernel != nullptr) me.repairs->note(problem_of(done));
  return done.map([](const network_applied&) {});
}

// A network that is not committed yet.
outcome<void> create(network_data& me, const managed_network& wanted) {
  const auto locked = me.changing.lock();
  const auto on = TRY(driven(me, wanted));
  TRY(apply(me, on, false, !me.served->serves()));
  return {};
}

outcome<void> remove_from_host(const services& with, const driven_network& it) {
  TRY(it.driver->remove(it.network));
  if (it.driver->traits().has_rules) TRY(apply_firewall(firewall_name(with.dir, it.network.id()), {}));
  std::error_code ignored;
  std::filesystem::remove_all(it.network.dir, ignored);
  return {};
}

void forget_state(network_data& me) {
  check_invariant(me.changing.is_locked(), "a network is removed only in its turn");
  me.now.reset();
  me.applied.reset();
  me.hosts.reset();
  me.watch.reset();
  me.link_index = 0;
  me.repairs->note({});
  me.health->stop();
  me.names->stop();
  for (const auto* kind : {&firewall_blocks, &acls_incomplete, &resolver_failed}) me.warn(*kind, {});
  batch change;
  erase_all(change, me.with.db.read(), table::network_status, me.id.key() + '/');
  if (!change.writes.empty()) propose_quietly(me.self, me.with, change);
}

outcome<void> take_down(network_data& me, const managed_network& network) {
  const auto locked = me.changing.lock();
  const auto on = TRY(me.now ? outcome<driven_ptr>{me.now} : driven(me, network));
  forget_state(me);
  if (const auto* service = on->service()) me.served->end(service->note(on->network));
  return run_blocking(me.with.blocking, [&services = me.with, on] { return remove_from_host(services, *on); });
}

std::shared_ptr<network_data> make_network_data(caf::event_based_actor* self, services& with, const network_id& id) {
  auto served = std::make_shared<service_keeper>(self, with, warnings::no_dnsmasq, id.project, id.url());
  auto owner = std::make_shared<network_data>(with, self, id, std::move(served));
  auto& me = *owner;
  me.repairs =
      std::make_shared<repair_loop>(with, self, repair_loop::subject{network_unavailable, id.project, id.url()},
                                    [&me](const auto& done) { me.fibers.run([&me, done] { done(repair(me)); }); });
  me.health = std::make_shared<health_checker>(with, self, id, [&me] {
    me.fibers.run([&me] { static_cast<void>(refresh_network(me)); }); // a failure is repaired later
  });
  me.names = std::make_shared<name_publisher>(
      with, self, [&me] { return me.hosts ? me.hosts->all() : name_publisher::host_list{}; });
  me.hits = std::make_shared<acl_hits>(with, id);
  return owner;
}

} // namespace

// Requests that wait together share one run.
outcome<void> refresh_network(network_data& me) {
  if (!me.next_refresh) me.next_refresh = std::make_shared<std::optional<outcome<void>>>();
  const auto result = me.next_refresh;
  const auto locked = me.changing.lock();
  if (!*result) {
    me.next_refresh.reset();
    *result = apply_record(me);
  }
  return **result;
}

caf::behavior network(caf::event_based_actor* self, services& with, network_id id) {
  const auto owner = make_network_data(self, with, id);
  self->attach_functor([owner] {
    owner->fibers.abandon();
    owner->served->forget();
    owner->watch.reset();
    owner->names->stop();
    owner->hits->close();
  });
  auto& me = *owner;
  return envelope_handlers(
      [&me](const apply_network& request) {
        return me.fibers.reply_with([&me, request] {
          return request->hasWanted() ? create(me, decode(request->getWanted())) : refresh_network(me);
        });
      },
      [&me](const take_down_network& request) {
        return me.fibers.reply_with([&me, request] { return take_down(me, decode(request->getNetwork())); });
      },
      [&me](const attach_nic& request) {
        return me.fibers.reply_with([&me, request]() -> outcome<host_addresses_reply> {
          return host_addresses_reply{TRY(attach(me, request))};
        });
      },
      [&me](const detach_nic& request) {
        return me.fibers.reply_with([&me, request] { return detach(me, text(request->getKey())); });
      },
      [&me](const forget_host& request) {
        return me.fibers.reply_with([&me, request]() -> outcome<void> {
          forget(me, text(request->getKey()));
          return {};
        });
      },
      [](const resume& continuation) { continuation.run(); });
}

} // namespace troupe

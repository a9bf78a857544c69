#include "actors/daemon/server.hpp"

#include "actors/access/access_change.hpp"
#include "actors/access/trust_password.hpp"
#include "actors/cluster/addresses.hpp"
#include "actors/config/config_keys.hpp"
#include "actors/config/oidc_settings.hpp"
#include "actors/config/server_keys.hpp"
#include "actors/events/loki_keys.hpp"
#include "actors/messaging/actor_fibers.hpp"
#include "actors/messaging/actor_state.hpp"
#include "actors/messaging/ask.hpp"
#include "actors/networks/networks.hpp"
#include "actors/operations/helper_steps.hpp"
#include "actors/records/members.hpp"
#include "actors/storage/server_files.hpp"
#include "messages/try.hpp"
#include "net/bgp/bgp.hpp"

#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

constexpr std::string_view password_key = "core.trust_password";
constexpr std::string_view member_address_key = "cluster.https_address";
constexpr std::string_view address_keys[] = {member_address_key, "cluster.migration_address", "core.https_address",
                                             "core.bus_address", "core.metrics_address"};
constexpr std::string_view authority_key = "core.trust_ca_certificates";
constexpr std::string_view proxy_key = "core.https_trusted_proxy";

bool differs(const config_map& before, const config_map& after, std::string_view key) {
  return get(before, key) != get(after, key);
}

// New listeners are there before the commit, old ones go after it: an address that cannot be had changes nothing.
void add_door_steps(saga& plan, const config_map& before, const config_map& after) {
  bool touched = differs(before, after, proxy_key);
  for (auto key : address_keys) {
    if (!differs(before, after, key)) continue;
    touched = true;
    plan.before.push_back({"door.listen", {{"key", std::string{key}}, {"addresses", std::string{get(after, key)}}}});
  }
  if (touched) plan.after.push_back({"door.apply", {}});
}

outcome<void> add_network_step(saga& plan, const config_map& before, const config_map& after) {
  if (differs(before, after, "core.bgp_address") && after.contains("core.bgp_address")) TRY(find_bird());
  for (auto* key : {"core.bgp_address", "core.bgp_asn", "core.bgp_routerid", "core.dns_address"})
    if (differs(before, after, key)) {
      plan.after.push_back(refresh_step({table::config, key}));
      break;
    }
  return {};
}

// A provider that does not answer, or is not who it should be, changes nothing. True: who came in by the one of before
// is to be cut off.
bool add_provider_step(saga& plan, const config_map& before, const config_map& after) {
  auto was = oidc_settings_of(before), is = oidc_settings_of(after);
  if (is.on() && (!was.on() || was.issuer != is.issuer))
    plan.before.push_back({"oidc.discover", {{"issuer", is.issuer}}});
  return was.on() && was != is;
}

// What is shown in place of a secret means, when it comes back: leave it as it is.
void keep_hidden(config_map& after, const config_map& before) {
  for (auto& [key, value] : after)
    if (auto* row = find_server_key(key); row && row->secret && value == "true") value = get(before, key);
}

outcome<void> check_acme_config(const config_map& config) {
  if (get(config, "acme.challenge") != "DNS-01" || config.contains("acme.provider") || !config.contains("acme.domain"))
    return {};
  return fail(fault::invalid, "The challenge DNS-01 needs acme.provider");
}

outcome<std::shared_ptr<saga>> plan_config(const services& with, const change_server_config& request) {
  auto records = with.db.read();
  auto before = server_config(records);
  auto after = request.config;
  keep_hidden(after, before);
  if (request.patch)
    for (auto& [key, value] : before) after.emplace(key, value);
  std::erase_if(after, [](auto& entry) { return entry.second.empty(); });
  if (is_clustered(records)) {
    after.emplace(member_address_key, get(before, member_address_key));
    if (differs(before, after, member_address_key)) TRY(check_own_address(records, get(after, member_address_key)));
  }
  TRY(check_server_config(after));
  TRY(check_oidc_config(after));
  TRY(check_acme_config(after));
  auto plan = std::make_shared<saga>();
  plan->kind = "server.update";
  plan->description = "Updating server configuration";
  plan->head = request.head;
  plan->entity = "server";
  add_door_steps(*plan, before, after);
  TRY(add_network_step(*plan, before, after));
  TRY(plan_file_moves(*plan, records, before, after));
  TRY(plan_loki_sink(*plan, with, records, before, after));
  config_map context;
  if (add_provider_step(*plan, before, after)) context.emplace(narrowed_mark, "true");
  if (is_true(get(before, authority_key)) && !is_true(get(after, authority_key)))
    context.emplace(authority_mark, "true");
  for (auto& [key, value] : before)
    if (!after.count(key)) plan->commit.writes.push_back(erase(table_of_server_key(key), key));
  for (auto& [key, value] : after) // only these: somebody else may be changing others
    if (value != get(before, key)) plan->commit.writes.push_back({table_of_server_key(key), key, value});
  plan->commit.events.push_back(lifecycle_event(*request.head, "server", "server", "config-updated", "/1.0", context));
  return plan;
}

/// The password that has to be hashed first; empty: none.
std::string new_password(const change_server_config& request) {
  auto given = get(request.config, password_key);
  return given == "true" ? std::string{} : std::string{given};
}

outcome<operation_record> begin_config_change(caf::event_based_actor* self, services& with,
                                              change_server_config request) {
  const auto password = new_password(request);
  TRY(check_value(*find_server_key(password_key), password_key, password));
  if (!password.empty()) {
    auto hash = TRY(run_blocking(with.blocking, [&] { return hash_password(password); }));
    request.config.insert_or_assign(std::string{password_key}, std::move(hash));
  }
  const auto plan = TRY(plan_config(with, request));
  return begin_operation(self, with, plan);
}

} // namespace

caf::behavior server(caf::event_based_actor* self, services& with) {
  auto& fibers = make_actor_state<actor_fibers>(self);
  return handlers{
      [self, &with, &fibers](const change_server_config& request) {
        return fibers.reply_with([self, &with, request] { return begin_config_change(self, with, request); });
      },
      [&with, &fibers](const step_act& act) {
        return fibers.reply_in_turn(with, act, [&with, act] {
          return as_step_reply(
              run_blocking(with.blocking, [&] { return do_files_step(with, act.operation(), act.step()); }));
        });
      },
      [&with, &fibers](const step_undo& undo) {
        return fibers.reply_in_turn(with, undo, [&with, undo] {
          return run_blocking(with.blocking, [&] { return undo_files_step(with, undo.operation(), undo.step()); });
        });
      },
      [](const resume& continuation) { continuation.run(); },
  };
}

} // namespace troupe

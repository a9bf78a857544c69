#include "gateway/apply/resource_actions.hpp"

#include "actors/config/application.hpp"
#include "actors/storage/writable_disks.hpp"
#include "gateway/apply/change_effects.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

constexpr int stop_timeout_seconds = 120, racing_attempts = 5;

outcome<void> send_for_effect(const api_session& session, const local_request& request) {
  auto done = session.call(request);
  if (done || done.error().code == fault::not_found) return {};
  return tl::unexpected{done.error()};
}

// Another client or the autostart may change the resource between the read and the request.
outcome<void> with_current(const api_session& session, const resource_ref& of,
                           const std::function<outcome<void>(const local_reply&)>& act) {
  outcome<void> done;
  for (int attempt = 0; attempt < racing_attempts; ++attempt) {
    auto live = TRY(session.find(of));
    done = live ? act(*live) : outcome<void>{};
    if (done || done.error().code == fault::unavailable) break;
  }
  return done;
}

outcome<void> delete_cached_images(const api_session& session, const std::string& project) {
  resource_ref images{"image", project, "/1.0/images"};
  for (const auto& image : TRY(session.call({"GET", images.url() + "&recursion=1"})).metadata)
    if (image.value("cached", false) && image.value("project", "") == project)
      TRY(send_for_effect(session, {"DELETE", images.url('/' + image.value("fingerprint", ""))}));
  return {};
}

outcome<void> lift_protection(const api_session& session, const resource_ref& of, const nlohmann::json& live,
                              bool may_lift) {
  constexpr const char* protection = "security.protection.delete";
  if (!is_true(live[of.type == "instance" ? "expanded_config" : "config"].value(protection, ""))) return {};
  if (!may_lift) return fail(fault::forbidden, "It is protected from deletion (security.protection.delete)");
  return send_for_effect(session, of.request("PATCH", {{"config", {{protection, "false"}}}}));
}

// An instance that does not shut down in time is killed.
outcome<void> stop_instance(const api_session& session, const resource_ref& of, const nlohmann::json& live,
                            bool force) {
  auto request = force ? power_request(of, "stop", true) : clean_stop_request(of, live);
  request.body["kill_on_timeout"] = true;
  return send_for_effect(session, request);
}

bool has_data_outside(const nlohmann::json& instance) {
  return std::ranges::any_of(instance.value("expanded_devices", device_map{}),
                             [](const auto& device) { return is_writable_data_disk(device.second); });
}

outcome<void> stop_for_deletion(const api_session& session, const planned_change& change, const nlohmann::json& live,
                                bool force) {
  if (power_state_of(live) == "stopped") return {};
  if (change.to_trash && live.value("ephemeral", false)) // or the stop would destroy it
    TRY(send_for_effect(session, change.of.request("PATCH", {{"ephemeral", false}})));
  return stop_instance(session, change.of, live, force);
}

} // namespace

local_request power_request(const resource_ref& instance, const std::string& action, bool force) {
  return instance.request("PUT", {{"action", action}, {"force", force}, {"timeout", stop_timeout_seconds}}, "/state");
}

// An application needs no timeout, because the server kills it after its oci.stop_timeout.
local_request clean_stop_request(const resource_ref& instance, const nlohmann::json& live) {
  const auto config = live.value("expanded_config", config_map{});
  const int at_shutdown = parse_number<int>(get(config, "boot.host_shutdown_timeout")).value_or(0);
  auto out = power_request(instance, "stop");
  out.body["timeout"] = is_application(config) ? -1 : std::max(stop_timeout_seconds, at_shutdown);
  return out;
}

outcome<void> restore_power_state(const api_session& session, const planned_change& change) {
  bool is_new = change.changes.empty();
  std::string wanted = is_new ? "stopped" : change.changes.front().before;
  return with_current(session, change.of, [&](const local_reply& live) -> outcome<void> {
    auto now = power_state_of(live.metadata);
    if (now == wanted) return {};
    // A system that still boots may ignore a shutdown, and the root disk of a new one is deleted next.
    const bool is_disposable = is_new && !is_application(live.metadata.value("expanded_config", config_map{})) &&
                               !has_data_outside(live.metadata);
    if (wanted == "stopped") return stop_instance(session, change.of, live.metadata, is_disposable);
    if (now != "running") TRY(send_for_effect(session, power_request(change.of, "start")));
    return wanted == "frozen" ? send_for_effect(session, power_request(change.of, "freeze")) : outcome<void>{};
  });
}

outcome<void> update_fields(const api_session& session, const resource_ref& of, const field_changes& changes) {
  return with_current(session, of, [&](const local_reply& live) -> outcome<void> {
    auto is_done = [&](const field_change& one) {
      return value_at(fields_of(live.metadata, one.path[0]), one.path) == one.after;
    };
    if (std::ranges::all_of(changes, is_done)) return {};
    return send_for_effect(session, update_request(of, live, changes));
  });
}

resource_ref subject_after(const planned_change& change) {
  auto out = change.of;
  if (change.action != "rename") return out;
  const auto& name = change.changes.front();
  out.path.replace(out.path.size() - name.before.get<std::string>().size(), std::string::npos,
                   name.after.get<std::string>());
  return out;
}

outcome<void> rename_back(const api_session& session, const planned_change& change) {
  const auto& name = change.changes.front();
  auto renamed = subject_after(change);
  return send_for_effect(session, renamed.request("POST", {{"name", name.before}, {"server_name", name.before}}));
}

outcome<void> delete_resource(const api_session& session, const planned_change& change, deletion_options options) {
  const auto& of = change.of;
  return with_current(session, of, [&](const local_reply& live) -> outcome<void> {
    if (!change.created_at.empty() && live.metadata.value("created_at", "") != change.created_at) return {};
    TRY(check_no_children(session.with.db.read(), of));
    TRY(check_same_effects(session.with.db.read(), change));
    if (of.type == "instance" || of.type == "storage_volume")
      TRY(lift_protection(session, of, live.metadata, options.is_unprotected));
    if (of.type == "instance") TRY(stop_for_deletion(session, change, live.metadata, options.is_forced));
    if (of.type == "project") TRY(delete_cached_images(session, of.name()));
    auto request = of.request("DELETE");
    request.if_plan = change.digest;
    if (change.to_trash)
      request.target += request.target.find('?') == std::string::npos ? "?trash=true" : "&trash=true";
    return session.call(request).map([](auto&&) {}); // the next attempt sees whether it is gone
  });
}

local_request restore_request_of(const planned_change& change) {
  return resource_ref{"", change.of.project, "/1.0/trash/" + change.from_trash}.request(
      "POST", nlohmann::json::object(), "/restore");
}

outcome<void> while_unavailable(const std::function<outcome<void>()>& attempt) {
  auto deadline = std::chrono::steady_clock::now() + std::chrono::minutes{1};
  auto done = attempt();
  while (!done && done.error().code == fault::unavailable && std::chrono::steady_clock::now() < deadline) {
    pause_for(std::chrono::milliseconds{500});
    done = attempt();
  }
  return done;
}

} // namespace troupe

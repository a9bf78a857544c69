#include "gateway/apply/change_set.hpp"

#include "actors/resources/resource_id.hpp"
#include "messages/config_key.hpp"
#include "messages/percent.hpp"
#include "messages/try.hpp"
#include "runtime/base/sha256.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

saga_step apply_step(const char* kind, const std::string& number, const planned_change* change = nullptr) {
  return typed_step<mail::ApplyStep>(kind, [&](mail::ApplyStep::Builder args) {
    args.setNumber(number);
    if (change == nullptr) return;
    args.setAction(change->action);
    args.setUrl(change->of.url());
  });
}

// The key of the resource behind an entry of `used_by`.
std::string key_of_user(std::string_view url) {
  auto path = url.substr(0, url.find('?'));
  std::string project = "default";
  for (auto one : split(url.substr(std::min(path.size() + 1, url.size())), '&'))
    if (one.starts_with("project=")) project = percent_decoded(one.substr(one.find('=') + 1), true).value_or("");
  return applied_key(project, percent_decoded(path).value_or(""));
}

// A project takes its default profile and its cached images along.
outcome<bool> goes_with_project(const api_session& session, const resource_ref& project, const std::string& user) {
  if (project.type != "project") return false;
  if (!user.starts_with("/1.0/images/")) return user.starts_with("/1.0/profiles/default?");
  return TRY(session.call({"GET", user})).metadata.value("cached", false);
}

// Only the project default has uplinks. A peering ends with the network's own peer, which `check_no_children` demands.
bool is_peer_of(const resource_ref& of, const std::string& user) {
  return of.type == "network" && of.project != "default" && user.starts_with("/1.0/networks/");
}

outcome<void> check_deletion(const api_session& session, const resource_ref& of, const std::set<std::string>& leaving) {
  auto found = TRY(session.with_all_permissions().find(of));
  if (!found) return {};
  if (!TRY(session.may("DELETE", of))) return fail(fault::forbidden, "not authorized");
  auto config = found->metadata.value(of.type == "instance" ? "expanded_config" : "config", nlohmann::json{});
  if (has_word("instance storage_volume", of.type) && is_true(config.value("security.protection.delete", "")))
    return fail(fault::forbidden, "It is protected from deletion (security.protection.delete)");
  for (const auto& user : found->metadata["used_by"])
    if (!leaving.contains(key_of_user(user.get<std::string>())) && !is_peer_of(of, user) &&
        !TRY(goes_with_project(session.with_all_permissions(), of, user)))
      return fail(fault::in_use, "It cannot be deleted while " +
                                     (session.head.who.level == trust::full ? user.get<std::string>() : "something") +
                                     " uses it");
  return {};
}

std::string dry_run_target(const std::string& url) {
  return url + (url.find('?') == std::string::npos ? "?plan=true" : "&plan=true");
}

void fill_urls(capnp::List<capnp::Text>::Builder into, const std::vector<resource_ref>& from) {
  for (unsigned i = 0; i < into.size(); ++i) into.set(i, from[i].url());
}

void fill_restarts(capnp::List<schema::ChangePlan::Restart>::Builder into, const std::vector<needed_restart>& from) {
  for (unsigned i = 0; i < into.size(); ++i) {
    into[i].setProject(from[i].of.project);
    into[i].setName(from[i].of.name());
    fill(into[i].initKeys(count(from[i].keys)), from[i].keys);
  }
}

void fill_differences(capnp::List<schema::ChangePlan::Difference>::Builder into,
                      const std::vector<fixed_difference>& from) {
  for (unsigned i = 0; i < into.size(); ++i) {
    into[i].setUrl(from[i].of.url());
    into[i].setField(from[i].field);
    into[i].setDeclared(from[i].declared);
    into[i].setActual(from[i].actual);
  }
}

} // namespace

std::string resource_ref::url(std::string_view below) const {
  auto out = shown_url(path).append(below);
  if (!project.empty() && project != "default") out += "?project=" + percent_encoded(project);
  if (!target.empty()) out += (out.find('?') == std::string::npos ? "?target=" : "&target=") + percent_encoded(target);
  return out;
}

std::string resource_ref::title() const {
  if (type == "server") return "The server";
  auto noun = type == "network_acl" ? std::string{"network ACL"} : type;
  std::ranges::replace(noun, '_', ' ');
  auto out = upper(noun.substr(0, 1)) + noun.substr(1) + " \"" + name() + '"';
  return project.empty() || project == "default" ? out : out + " in project \"" + project + '"';
}

const declared_resource* change_set::listing_of(const resource_ref& of) const {
  auto at = std::ranges::find_if(
      declared, [&](const auto& one) { return one.of.path == of.path && one.of.project == of.project; });
  return at == declared.end() ? nullptr : &*at;
}

bool change_set::includes(std::string_view action, const resource_ref& of) const {
  return std::ranges::any_of(changes, [&](const planned_change& one) {
    return one.action == action && one.of.path == of.path && one.of.project == of.project;
  });
}

std::string change_set::deletions_digest() const {
  std::set<std::string> deleted;
  for (const auto& one : changes)
    if (one.action == "delete") deleted.insert(one.of.url() + ' ' + one.created_at + one.of.id);
  return sha256_hex(joined(deleted, "\n"));
}

std::shared_ptr<saga> saga_of(const std::shared_ptr<const change_set>& changes, std::shared_ptr<const header> head) {
  auto plan = std::make_shared<saga>(saga{changes->kind, changes->description, std::move(head)});
  plan->entity = changes->entity;
  plan->may_cancel = true;
  plan->input = changes;
  std::set<std::string> late_keys;
  for (const auto& one : changes->restarts) late_keys.insert(one.keys.begin(), one.keys.end());
  plan->at_restart.assign(late_keys.begin(), late_keys.end());
  bool deletes = false;
  for (size_t i = 0; i < changes->changes.size(); ++i) {
    const auto& one = changes->changes[i];
    deletes |= one.action == "delete";
    if (!deletes) plan->before.push_back(apply_step("apply.change", std::to_string(i), &one));
  }
  plan->before.push_back(apply_step("apply.record", "deletions"));
  if (!changes->changes.empty() || changes->kind == "apply.release") plan->commit.events.push_back(changes->event);
  if (!deletes) return plan;
  // A deletion cannot be taken back, so it follows the commit.
  plan->after = {apply_step("apply.delete", "deletions"), apply_step("apply.report", "deletions")};
  plan->after.back().args.emplace("may_fail", "true");
  return plan;
}

field_changes shown_changes(const snapshot& records, const change_set& all, const planned_change& one) {
  auto secrets = declared_secrets(records, one.of.scope());
  if (const auto* listed = all.listing_of(one.of)) secrets.insert(listed->secrets.begin(), listed->secrets.end());
  return with_secrets_redacted(one.changes, secrets);
}

message<schema::ChangePlan> shown_plan(const snapshot& records, const change_set& changes) {
  return message<schema::ChangePlan>::make([&](schema::ChangePlan::Builder out) {
    std::set<std::string> touched;
    auto list = out.initResources(count(changes.changes));
    for (unsigned i = 0; i < list.size(); ++i) {
      const auto& one = changes.changes[i];
      touched.insert(one.of.key());
      list[i].setAction(one.from_trash.empty() ? one.action : "restore");
      list[i].setType(one.of.type);
      list[i].setProject(one.of.project);
      list[i].setName(one.of.type == "server" ? "" : one.of.name());
      list[i].setUrl(one.of.url());
      list[i].setLosesData(one.action == "delete" && one.of.has_data());
      fill(list[i].initChanges(count(one.changes)), shown_changes(records, changes, one));
    }
    out.setUnchanged(static_cast<uint32_t>(
        std::ranges::count_if(changes.declared, [&](const auto& one) { return !touched.contains(one.of.key()); })));
    fill_urls(out.initUnlisted(count(changes.unlisted)), changes.unlisted);
    fill_urls(out.initAdopted(count(changes.adopted)), changes.adopted);
    fill_urls(out.initReleased(count(changes.released)), changes.released);
    fill_restarts(out.initRestarts(count(changes.restarts)), changes.restarts);
    fill_differences(out.initDifferences(count(changes.differences)), changes.differences);
    fill(out.initNotes(count(changes.notes)), changes.notes);
    out.setDeletionsDigest(changes.deletions_digest());
  });
}

outcome<std::optional<local_reply>> api_session::find(const resource_ref& of) const {
  auto found = call({"GET", of.url()});
  if (!found && found.error().code != fault::not_found) return tl::unexpected{found.error()};
  if (!found || !found->metadata.value("managed", true)) return std::nullopt; // an interface of the host is no network
  if (!of.id.empty() && found->id != of.id) return std::nullopt;
  return std::move(*found);
}

outcome<std::string> api_session::dry_run(local_request request) const {
  request.target = dry_run_target(request.target);
  auto plan = TRY(call(request)).metadata;
  if (plan.value("possible", false)) return plan.value("location", "");
  return fail(fault::invalid, plan.value("/restrictions/0/message"_json_pointer, "The request would be refused"));
}

// A request is authorized before it is routed or planned, so any later refusal means yes.
outcome<bool> api_session::may(const std::string& method, const resource_ref& of) const {
  if (head.who.level == trust::full) return true;
  auto planned = call({method, dry_run_target(of.url())});
  if (planned) return true;
  if (planned.error().code == fault::cancelled) return tl::unexpected{planned.error()};
  return planned.error().code != fault::forbidden && planned.error().code != fault::not_found;
}

api_session api_session::with_all_permissions() const {
  auto out = *this;
  out.head.who.level = trust::full;
  return out;
}

local_request update_request(const resource_ref& of, const local_reply& current, const field_changes& changes) {
  auto body = current.metadata;
  for (const char* derived : {"used_by", "expanded_config", "expanded_devices", "environment", "api_extensions"})
    body.erase(derived);
  for (const auto& one : changes) set_field(body, one.path, one.after);
  auto out = of.request("PUT", std::move(body));
  out.etag = current.etag;
  return out;
}

std::string power_state_of(const nlohmann::json& instance) {
  auto status = instance.value("status", "");
  if (status == "Frozen" || status == "Freezing") return "frozen";
  return has_word("Stopped Error", status) ? "stopped" : "running";
}

tl::unexpected<error> failure_of(const resource_ref& of, const error& why) {
  return fail(why.code, of.title() + ": " + why.message, of.url());
}

outcome<void> check_no_children(const snapshot& records, const resource_ref& of, const change_set& planned) {
  for (const auto& kind : resource_kinds()) {
    if (kind.parent != of.type) continue;
    for (const auto& key : keys_of(records, table_of(kind), in_project(of.project, of.name()) + '/')) {
      resource_ref child{std::string{kind.type}, of.project, resource_id::of_key(kind, key).url()};
      if (!planned.includes("delete", child))
        return fail(fault::in_use,
                    "Its " + kind.noun() + " \"" + child.name() + "\" would be deleted with it; delete that first");
    }
  }
  return {};
}

outcome<void> check_deletions(const api_session& session, const change_set& changes,
                              const std::set<std::string>& changing) {
  auto leaving = changing;
  for (const auto& one : changes.changes)
    if (one.action == "delete") {
      leaving.insert(one.of.key());
      if (one.of.type == "project")
        leaving.insert(resource_ref{"profile", one.of.name(), "/1.0/profiles/default"}.key());
    }
  for (const auto& one : changes.changes) {
    if (one.action != "delete") continue;
    auto good = check_deletion(session, one.of, leaving);
    if (good) good = check_no_children(session.with.db.read(), one.of, changes);
    if (!good) return failure_of(one.of, good.error());
  }
  return {};
}

} // namespace troupe

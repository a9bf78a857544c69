#pragma once

#include "actors/operations/consequences.hpp"
#include "actors/resources/secrets.hpp"
#include "gateway/apply/local_api.hpp"
#include "messages/apply.capnp.h"

namespace troupe {

struct resource_ref {
  std::string type;        // "instance", "storage_volume", or a resource kind
  std::string project;     // empty for a resource of the server
  std::string path;        // its URL without a query, not percent-encoded
  std::string target = {}; // the cluster member whose own keys are meant
  std::string id = {};     // if set, another resource of that name is not meant

  std::string name() const { return path.substr(path.rfind('/') + 1); }
  std::string url(std::string_view below = {}) const;
  resource_ref collection() const { return {type, project, path.substr(0, path.rfind('/')), target}; }
  std::string key() const { return applied_key(project, path); }
  /// Its project, or the project that it is.
  std::string scope() const { return type == "project" ? name() : project; }
  /// For errors: `Instance "web" in project "shop"`.
  std::string title() const;
  bool has_data() const { return holds_data(type); }
  /// It demands the ID.
  local_request request(std::string method, nlohmann::json body = {}, std::string_view below = {}) const {
    return {.method = std::move(method), .target = url(below), .body = std::move(body), .if_id = id};
  }
};
NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(resource_ref, type, project, path, target, id)

struct planned_change {
  std::string action; // as in ChangePlan.Resource
  resource_ref of;
  field_changes changes = {};
  nlohmann::json body = {};    // of a create, or of an update as it was planned
  bool overwrites = false;     // an update also applies if the resource no longer has the old values
  std::string created_at = {}; // if set, a delete spares another resource of the same name
  bool to_trash = false;       // of a delete, or of the undo of a create
  std::string digest = {};     // of what the delete of an instance or volume takes along
  std::string from_trash = {}; // the entry that a create restores
  bool had_dry_run = false;
};

/// A resource that the document lists, with the fields that it gives.
struct declared_resource {
  resource_ref of;
  std::string fields; // the names of those that an update can change
  field_values values;
  /// Its fields when it was planned, or right after the apply has changed it. What differs later is drift.
  std::shared_ptr<field_values> observed = std::make_shared<field_values>();
  std::shared_ptr<std::string> id = std::make_shared<std::string>(); // likewise
  secret_names secrets = {};
  nlohmann::json source = {};               // of an instance, unless it was created from another one
  std::string server_with_credentials = {}; // of `source`; never stored or shown
  config_map depends_on = {};               // instances of its project, and their conditions

  resource_ref identified() const { return {of.type, of.project, of.path, of.target, *id}; }
};

struct needed_restart {
  resource_ref of;
  std::vector<std::string> keys;
};

struct fixed_difference {
  resource_ref of;
  std::string field, declared, actual;
};

struct change_set {
  std::string kind, description, entity; // of the saga
  message<schema::Event> event;          // committed if there are changes
  std::vector<planned_change> changes;   // the deletions come last
  std::string document = {};             // PROJECT/NAME
  std::vector<declared_resource> declared = {};
  std::vector<resource_ref> unlisted = {};   // managed by the document, but no longer in it
  std::vector<resource_ref> released = {};   // no longer in it, and not its to prune
  std::vector<resource_ref> adopted = {};    // in it for the first time, but not new
  std::vector<needed_restart> restarts = {}; // only in a preview
  std::vector<fixed_difference> differences = {};
  consequences effects = {};
  std::vector<std::string> notes = {};
  bool reverts_apply = false;
  bool chooses_trash = true; // else each deletion has its `to_trash` already

  /// nullptr: the document does not list it.
  const declared_resource* listing_of(const resource_ref& of) const;
  bool includes(std::string_view action, const resource_ref& of) const;
  /// Identifies the resources that it deletes.
  std::string deletions_digest() const;
};

std::shared_ptr<saga> saga_of(const std::shared_ptr<const change_set>& changes, std::shared_ptr<const header> head);
/// With the secrets redacted.
message<schema::ChangePlan> shown_plan(const snapshot& records, const change_set& changes);
field_changes shown_changes(const snapshot& records, const change_set& all, const planned_change& one);

/// The REST API in the name of one caller. Its calls block.
struct api_session {
  services& with;
  local_api& api;
  header head;

  outcome<local_reply> call(const local_request& request) const { return api.call(head, request); }
  /// nullopt: it does not exist, or has another ID.
  outcome<std::optional<local_reply>> find(const resource_ref& of) const;
  /// Why the server would refuse the request. On success, the cluster member that would serve it, or "".
  outcome<std::string> dry_run(local_request request) const;
  /// Whether the resource's route lets the caller use this method, whatever the request's body.
  outcome<bool> may(const std::string& method, const resource_ref& of) const;
  api_session with_all_permissions() const;
};

/// The PUT that makes these changes to what a GET has returned.
local_request update_request(const resource_ref& of, const local_reply& current, const field_changes& changes);
/// "running", "frozen" or "stopped"
std::string power_state_of(const nlohmann::json& instance);
/// Puts the resource's title in front of an error.
tl::unexpected<error> failure_of(const resource_ref& of, const error& why);

/// Refuses if the deletion of `of` would also delete a resource below it, such as a zone's record, that `planned` does
/// not delete.
outcome<void> check_no_children(const snapshot& records, const resource_ref& of, const change_set& planned = {});

/// Whether the caller may delete these, and nothing else uses them. Users that are in `changing` do not count.
outcome<void> check_deletions(const api_session& session, const change_set& changes,
                              const std::set<std::string>& changing = {});

} // namespace troupe

#include "gateway/apply/document.hpp"

#include "actors/records/cluster_features.hpp"
#include "actors/records/project_homes.hpp"
#include "actors/records/project_shares.hpp"
#include "actors/records/versioned_ids.hpp"
#include "gateway/apply/application_notes.hpp"
#include "gateway/apply/applied_record.hpp"
#include "gateway/apply/compose_fields.hpp"
#include "gateway/apply/dependencies.hpp"
#include "gateway/apply/document_records.hpp"
#include "gateway/apply/fixed_fields.hpp"
#include "gateway/apply/needed_restarts.hpp"
#include "gateway/apply/second_writers.hpp"
#include "gateway/apply/source_credentials.hpp"
#include "messages/config_key.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"
#include <utility>

namespace troupe {
namespace {

bool declares_device(const field_values& declared, const std::string& device) {
  auto at = declared.lower_bound({"devices", device});
  return at != declared.end() && at->first.size() > 2 && at->first[0] == "devices" && at->first[1] == device;
}

// A rebuild or a start changes these, and no document should have to repeat them.
bool is_set_by_server(const field_path& path) {
  return path[0] == "config" && (path.back().starts_with("volatile.") || path.back().starts_with("image."));
}

/// Whether the creation or an update of an application container has added the device, for a VOLUME of its image.
bool is_image_disk(const field_values& live, const std::string& device) {
  return value_at(live, {"config", "image.type"}) == "oci" && device.starts_with("volume-") &&
         live.contains({"devices", device, "initial.copy"});
}

bool declares_mount_point(const field_values& declared, const nlohmann::json& path) {
  return std::ranges::any_of(declared, [&](const auto& field) {
    return field.first[0] == "devices" && field.first.back() == "path" && field.second == path;
  });
}

planned_change stop_of(const resource_ref& instance) { return {"stop", instance, {{{"state"}, "running", "stopped"}}}; }

/// A service of a Compose file.
bool is_service(const field_values& declared, const field_values& live) {
  return value_at(declared, {"state"}) == "started" && value_at(live, {"config", "image.type"}) == "oci";
}

/// Whether an application reads the changed field only when it starts.
bool is_read_at_start(const field_change& one, const field_values& live) {
  if (one.path[0] != "devices") return one.path[0] == "config" && may_need_restart(one);
  const field_path type_path{"devices", one.path[1], "type"};
  const auto& type = one.path.back() == "type" && one.before.is_null() ? one.after : value_at(live, type_path);
  return type == "disk" || type == "nic";
}

/// Whether a service still has the volume or network, which the Compose file then calls external.
bool is_used_by_service(const declared_resource& user, const resource_ref& of) {
  return value_at(user.values, {"state"}) == "started" && std::ranges::any_of(user.values, [&](const auto& field) {
           const auto& [path, value] = field;
           if (path[0] != "devices" || !value.is_string()) return false;
           return of.type == "network" ? path.back() == "network" && value == of.name()
                                       : of.type == "storage_volume" && path.back() == "source" &&
                                             (value.template get<std::string>() + '/').starts_with(of.name() + '/');
         });
}

/// An export has this in place of a secret.
bool is_placeholder(const field_path& path, const nlohmann::json& value) {
  return path.size() > 1 && value == redacted_value;
}

outcome<void> check_placeholders(const field_values& declared, const field_values& live) {
  for (const auto& [path, value] : declared)
    if (is_placeholder(path, value) && !live.contains(path))
      return fail(fault::invalid, field_name(path) + " is " + redacted_value +
                                      ", but the server has no value to keep; put the secret into the document");
  return {};
}

/// Whether a client that may not change the resource may still plan and apply the entry. It must be what the record
/// has already, and the comparison must not confirm a guess of a secret that GET hides.
bool repeats_last_apply(const field_values& declared, const applied_record* last, const field_values& live) {
  return last != nullptr && last->declared == declared && std::ranges::none_of(declared, [&](const auto& field) {
           const auto& [path, value] = field;
           return is_secret_value(path, value) && !is_placeholder(path, value) && !live.contains(path);
         });
}

/// The value that a field is to have. The server completes and normalizes what it is given, so a field that the
/// document has not changed since `last` keeps the value that it had after that apply.
nlohmann::json wanted_value(const field_path& path, const field_values& declared, const applied_record* last,
                            const field_values& live) {
  const auto& now = value_at(live, path);
  bool was_declared = last != nullptr && last->declared.contains(path);
  if (auto at = declared.find(path); at != declared.end()) {
    if (is_placeholder(path, at->second)) return now;
    if (was_declared && last->declared.at(path) == at->second) return value_at(last->observed, path);
    bool keeps_choice = !was_declared && at->second == "auto" && path.back().ends_with(".address") && now.is_string();
    return keeps_choice && now != "none" ? now : at->second;
  }
  if (was_declared) return path[0] == "profiles" ? nlohmann::json::array({"default"}) : nlohmann::json{};
  // Only a document that names one of these keys changes it.
  if (matches_key("security.protection.* security.suspended", path.back())) return now;
  if (path[0] == "devices" && !declares_device(declared, path[1]) && is_image_disk(live, path[1]))
    return declares_mount_point(declared, value_at(live, {"devices", path[1], "path"})) ? nlohmann::json{} : now;
  static const field_values never_applied;
  const auto& last_declared = last == nullptr ? never_applied : last->declared;
  if (auto kept = value_beyond_compose(path, declared, last_declared, live)) return *kept;
  if (path[0] == "devices" && declares_device(declared, path[1]) && !declares_device(last_declared, path[1])) return {};
  return last == nullptr || is_set_by_server(path) ? now : value_at(last->observed, path);
}

field_changes changes_of_entry(const declared_resource& entry, const applied_record* last, const field_values& live) {
  auto wanted = live;
  wanted.insert(entry.values.begin(), entry.values.end());
  if (last != nullptr) {
    wanted.insert(last->declared.begin(), last->declared.end());
    wanted.insert(last->observed.begin(), last->observed.end());
  }
  wanted.erase({"state"});
  wanted.erase(origin_field);
  for (auto& [path, value] : wanted) value = wanted_value(path, entry.values, last, live);
  auto out = changes_between(live, wanted);
  for (auto& one : out) one.is_drift = last != nullptr && one.before != value_at(last->observed, one.path);
  return out;
}

/// For a resource to which another document was applied since. Nothing counts as drift, but what only this one has
/// declared, and no longer does, is removed.
applied_record as_applied_by(const applied_record& record, const std::string& document, const field_values& declared,
                             const field_values& live) {
  applied_record out{document, record.of, record.earlier.at(document), live};
  std::erase_if(out.declared, [&](const auto& field) {
    auto is_of_other = [&](const auto& other) { return other.first != document && other.second.contains(field.first); };
    return declared.contains(field.first) || record.declared.contains(field.first) ||
           std::ranges::any_of(record.earlier, is_of_other);
  });
  return out;
}

error with_drift_named(error why, const field_changes& changes) {
  std::vector<std::string> names;
  for (const auto& one : changes)
    if (one.is_drift) names.push_back(field_name(one.path));
  if (!names.empty())
    why.message += ". The apply would undo changes by hand, unless the document has them: " + joined(names, ", ");
  return why;
}

class document_planner {
public:
  document_planner(const api_session& session, apply_document document, bool validates)
      : session_{session}, document_{std::move(document)}, validates_{validates} {
    out_.kind = "apply.document";
    out_.description = "Applying a document";
    out_.document = in_project(session.head.project, document_.name);
    out_.entity = "document/" + out_.document;
  }

  outcome<change_set> plan(bool prunes) && {
    applied_ = applied_records_of(session_.with.db.read(), out_.document);
    for (auto& entry : document_.entries) {
      if (entry.of.type != "network_acl") add_late_rules();
      if (auto good = plan_entry(entry); !good) return failure_of(entry.of, good.error());
      out_.declared.push_back(entry);
      applied_.erase(entry.of.key());
    }
    add_late_rules();
    TRY(order_starts(out_, starts_));
    out_.changes.insert(out_.changes.begin(), stops_.begin(), stops_.end());
    out_.changes.insert(out_.changes.end(), starts_.begin(), starts_.end());
    if (!document_.name.empty()) TRY(plan_unlisted(prunes));
    TRY(check_deletions(session_, out_, changing_));
    TRY(check_no_second_writer(session_, out_));
    if (!out_.adopted.empty() || !out_.released.empty() ||
        std::ranges::count(out_.changes, "delete", &planned_change::action) > 0)
      TRY(check_may_change_document(session_, document_.name));
    if (validates_) note_renamed_resources(session_, out_);
    config_map counts;
    for (const auto& one : out_.changes)
      counts[one.action] = std::to_string(std::ranges::count(out_.changes, one.action, &planned_change::action));
    out_.event = lifecycle_event(session_.head, "document", document_.name.empty() ? "unnamed" : document_.name,
                                 "document-applied", "/1.0/apply", counts);
    return std::move(out_);
  }

private:
  /// Whether the entry's project has resources of that kind already. It may get them with this apply.
  outcome<bool> has_own_already(const document_entry& entry) const {
    const auto &feature = entry.list->feature, &project = entry.of.project;
    if (feature.empty() || project == "default") return true;
    auto records = session_.with.db.read();
    bool exists = records.get(table::projects, project) && session_.head.who.knows(project);
    bool has = exists && home_of(records, project, feature_named(feature)) == project;
    auto listed = std::ranges::find_if(
        document_.entries, [&](const auto& one) { return one.of.type == "project" && one.of.name() == project; });
    if (!exists && listed == document_.entries.end())
      return fail(fault::not_found, "The project does not exist, and the document does not list it");
    auto given = listed == document_.entries.end() ? nlohmann::json{} : value_at(listed->values, {"config", feature});
    bool by_default = exists ? has : has_word("always features.profiles features.storage.volumes", feature);
    if (given.is_string() ? is_true(given.get<std::string>()) : by_default) return has;
    return fail(fault::invalid, "The project has no " + entry.list->name + " of its own (" + feature +
                                    "); list it with \"project: default\"");
  }

  static bool can_stop(const nlohmann::json& instance) {
    return power_state_of(instance) == "running" && !instance.value("ephemeral", false);
  }

  // Profiles are planned before instances.
  bool changes_profile_of(const nlohmann::json& instance) const {
    const auto records = session_.with.db.read();
    const auto home = home_of(records, instance.value("project", "default"), feature::profiles);
    return std::ranges::any_of(instance["profiles"], [&](const nlohmann::json& name) {
      return out_.includes("update", {"profile", home, "/1.0/profiles/" + name.get<std::string>()});
    });
  }

  outcome<void> plan_entry(document_entry& entry) {
    if (!entry.secrets.empty()) TRY(check_has_ids(session_.with.db.read(), "A secret in a document"));
    auto live = TRY(has_own_already(entry)) ? TRY(session_.find(entry.of)) : std::nullopt;
    if (!live) return plan_new(entry);
    TRY(check_fixed_fields(entry, live->metadata));
    *entry.id = entry.of.id = live->id;
    for (auto found = TRY(fixed_differences(session_, entry, live->metadata)); auto& one : found) {
      if (one.field == "image" && is_from_registry(entry)) out_.notes.push_back(update_advice(entry));
      if (one.field == "image") entry.source = nullptr;
      out_.differences.push_back(std::move(one));
    }
    auto at = applied_.find(entry.of.key());
    const auto* last = at != applied_.end() && at->second.document == out_.document ? &at->second : nullptr;
    auto fields = fields_of(live->metadata, entry.fields);
    *entry.observed = fields;
    bool may_edit = TRY(session_.may("PUT", entry.of));
    if (!may_edit && !repeats_last_apply(entry.values, last, fields)) return fail(fault::forbidden, "not authorized");
    if (may_edit) TRY(check_placeholders(entry.values, fields));
    if (at == applied_.end() && !document_.name.empty()) out_.adopted.push_back(entry.of);
    if (entry.values.contains({"state"})) TRY(plan_power(entry, live->metadata, last));
    if (last == nullptr && at != applied_.end() && at->second.earlier.contains(out_.document))
      last = &(at->second = as_applied_by(at->second, out_.document, entry.values, fields));
    auto changes = changes_of_entry(entry, last, fields);
    if (!may_edit) // a secret that GET hides is not drift
      std::erase_if(changes,
                    [](const auto& one) { return one.before.is_null() && is_secret_value(one.path, one.after); });
    const bool is_application = value_at(fields, {"config", "image.type"}) == "oci" && entry.of.type == "instance";
    if (is_application && (!changes.empty() || changes_profile_of(live->metadata)))
      TRY(check_has_declared_image(entry.of, out_.differences));
    if (changes.empty()) return {};
    if (is_application)
      std::ranges::move(application_notes(entry, live->metadata, changes), std::back_inserter(out_.notes));
    if (is_service(entry.values, fields) && can_stop(live->metadata) &&
        std::ranges::any_of(changes, [&](const auto& one) { return is_read_at_start(one, fields); })) {
      stops_.push_back(stop_of(entry.of));
      starts_.push_back({"start", entry.of, reversed(stops_.back().changes)});
    }
    return add_change(entry, {"update", entry.of, changes}, update_request(entry.of, *live, changes));
  }

  outcome<void> plan_new(const document_entry& entry) {
    TRY(check_placeholders(entry.values, {}));
    auto changes = changes_of_entry(entry, nullptr, {});
    if (entry.of.type == "network_acl" && entry.names_later_entry) return plan_empty_acl(entry, changes);
    if (entry.of.type == "profile" && entry.of.name() == "default") // it comes with its project
      return add_change(entry, {.action = "update", .of = entry.of, .changes = changes, .overwrites = true}, {});
    if (entry.of.type == "instance" && !entry.body.contains("source"))
      return fail(fault::invalid, R"(It does not exist, and has no "image" or "source" to be created from)");
    if (entry.of.type == "instance" && value_at(entry.values, {"state"}) != "stopped")
      starts_.push_back({"start", entry.of});
    auto placed = entry.of;
    placed.target = entry.target;
    return add_change(entry, {"create", placed, changes, entry.body}, {"POST", placed.collection().url(), entry.body});
  }

  bool stays_suspended(const std::string& project) const {
    for (const auto& one : out_.changes)
      for (const auto& field : one.changes)
        if (one.of.type == "project" && one.of.name() == project && field.path.back() == "security.suspended")
          return field.after.is_string() && is_true(field.after.get<std::string>());
    return !check_not_suspended(session_.with.db.read(), project);
  }

  // ACLs that name each other get their rules when all of them exist.
  outcome<void> plan_empty_acl(const document_entry& entry, const field_changes& changes) {
    planned_change create{"create", entry.of, {}, entry.body}, update{"update", entry.of, {}, entry.body};
    for (const auto& one : changes) (has_word("ingress egress", one.path[0]) ? update : create).changes.push_back(one);
    for (const char* direction : {"ingress", "egress"}) create.body.erase(direction);
    late_rules_.push_back(std::move(update));
    return add_change(entry, create, {"POST", entry.of.collection().url(), create.body});
  }

  void add_late_rules() { std::ranges::move(std::exchange(late_rules_, {}), std::back_inserter(out_.changes)); }

  outcome<void> plan_power(const document_entry& entry, const nlohmann::json& live, const applied_record* last) {
    auto now = power_state_of(live);
    const auto& wanted = entry.values.at({"state"});
    if (has_declared_state(live, wanted)) return {};
    if (wanted != "stopped" && stays_suspended(entry.of.project)) {
      out_.notes.push_back(entry.of.title() + " is not started, because its project is suspended");
      return {};
    }
    if (wanted == "stopped" && live.value("ephemeral", false))
      return fail(fault::invalid, "It is ephemeral, so a stop would delete it");
    bool is_drift = last != nullptr && value_at(last->declared, {"state"}) == wanted;
    field_changes change{{.path = {"state"}, .before = now, .after = wanted, .is_drift = is_drift}};
    if (wanted == "stopped")
      stops_.push_back({"stop", entry.of, change});
    else
      starts_.push_back({now == "frozen" ? "unfreeze" : "start", entry.of, change});
    return {};
  }

  // By a search of its text, which may see a dependency where there is none. `check_in_sequence` validates those.
  bool depends_on_earlier_change(const planned_change& change) const {
    auto mentions = dump_json(change.body) + change.of.path + " default " + change.of.project;
    auto is_mentioned = [&](const planned_change& one) { return mentions.find(one.of.name()) != std::string::npos; };
    return (!stops_.empty() && change.action == "update") || std::ranges::any_of(out_.changes, is_mentioned);
  }

  outcome<void> add_change(const document_entry& entry, planned_change change, const local_request& request) {
    change.body = request.method.empty() ? entry.body : request.body;
    change.had_dry_run = validates_ && !request.method.empty() && !depends_on_earlier_change(change);
    if (change.had_dry_run)
      TRY(session_.dry_run(with_credentials(request, entry.server_with_credentials)).map_error([&](const error& why) {
        return with_drift_named(why, change.changes);
      }));
    if (change.action == "update") changing_.insert(entry.of.key());
    out_.changes.push_back(std::move(change));
    return {};
  }

  // The default profile is deleted with its project.
  outcome<void> check_default_profile(const resource_ref& project) const {
    resource_ref profile{"profile", project.name(), "/1.0/profiles/default"};
    auto listings = find_applied_record(session_.with.db.read(), profile).value_or(applied_record{}).listings;
    std::erase_if(listings, [&](const auto& one) { return one.first == out_.document || one.first.ends_with('/'); });
    auto is_profile = [&](const auto& one) { return one.of.key() == profile.key(); };
    if (listings.empty() && std::ranges::none_of(out_.declared, is_profile)) return {};
    return failure_of(project, {fault::in_use, "It cannot be deleted while a document lists its default profile"});
  }

  // Users before what they use: the reverse of the order of creation.
  outcome<void> plan_unlisted(bool prunes) {
    const auto& lists = document_lists();
    // The resources of project default go last, because other projects may use them.
    std::multimap<std::tuple<bool, ptrdiff_t, size_t>, planned_change, std::greater<>> ordered;
    for (auto& [key, record] : applied_) {
      bool is_permanent = record.of.name() == "default" && has_word("project profile", record.of.type);
      const auto& of = record.of;
      bool is_external =
          std::ranges::any_of(out_.declared, [&](const auto& one) { return is_used_by_service(one, of); });
      if (is_permanent || is_external || !record.is_prunable_by(out_.document)) {
        if (TRY(session_.may("PUT", record.of))) out_.released.push_back(record.of);
        continue;
      }
      auto live = TRY(session_.find(record.of));
      if (!live) continue;
      record.of.id = live->id;
      // Its successor under another name needs its ports and volumes.
      if (prunes && !starts_.empty() && value_at(record.declared, {"state"}) == "started" && can_stop(live->metadata))
        out_.changes.insert(out_.changes.begin(), stop_of(record.of));
      auto list = std::ranges::find(lists, record.of.type, &document_list::type) - lists.begin();
      ordered.emplace(
          std::tuple{record.of.project != "default", list, SIZE_MAX - live->metadata["used_by"].size()},
          planned_change{.action = "delete", .of = record.of, .created_at = live->metadata.value("created_at", "")});
    }
    for (const auto& [_, one] : ordered) {
      if (prunes && one.of.type == "project") TRY(check_default_profile(one.of));
      if (prunes) out_.changes.push_back(one);
      if (!prunes) out_.unlisted.push_back(one.of);
      if (auto live = one.of.type == "instance" ? TRY(session_.find(one.of)) : std::nullopt)
        std::ranges::move(left_volume_notes(one.of, live->metadata, out_), std::back_inserter(out_.notes));
    }
    return {};
  }

  const api_session& session_;
  apply_document document_;
  const bool validates_;
  std::map<std::string, applied_record> applied_;
  std::vector<planned_change> stops_, starts_, late_rules_;
  std::set<std::string> changing_;
  change_set out_;
};

} // namespace

field_changes changes_to_reapply(const applied_record& last, const nlohmann::json& live) {
  const auto& fields = std::ranges::find(document_lists(), last.of.type, &document_list::type)->fields;
  auto out = changes_of_entry({last.of, fields, last.declared}, &last, fields_of(live, fields));
  const field_path state_path{"state"};
  if (const auto& state = value_at(last.declared, state_path); !state.is_null() && !has_declared_state(live, state))
    out.push_back({{"state"}, power_state_of(live), state});
  return out;
}

outcome<change_set> plan_document(const api_session& session, schema::ApplyPost::Reader post, bool validates) {
  auto document = TRY(parse_document(view(post.getDocument()), session.head.project));
  if (post.getPrune() && document.name.empty())
    return fail(fault::invalid, "Only a document with a \"name\" can be pruned: the name identifies its resources");
  TRY(check_known_to_all(session.with.db.read(), {{}, {{table::counters, std::string{applied_prefix}, ""}}}));
  auto changes = TRY(document_planner(session, std::move(document), validates).plan(post.getPrune()));
  if (auto confirmed = view(post.getDeletionsDigest()); !confirmed.empty() && confirmed != changes.deletions_digest())
    return fail(fault::precondition, "The resources to delete have changed since the plan was shown, so nothing was "
                                     "changed; apply the document again");
  return changes;
}

} // namespace troupe

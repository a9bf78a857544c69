#include "actors/projects/profiles.hpp"

#include "actors/config/config_keys.hpp"
#include "actors/config/id_exceptions.hpp"
#include "actors/config/volatile_keys.hpp"
#include "actors/config/volume_content.hpp"
#include "actors/projects/instance_admission.hpp"
#include "actors/projects/policy.hpp"
#include "actors/projects/project_limits.hpp"
#include "actors/records/expander.hpp"
#include "actors/records/image_records.hpp"
#include "actors/records/location.hpp"
#include "actors/records/missing_profiles.hpp"
#include "actors/records/names.hpp"

#include <algorithm>
#include <caf/event_based_actor.hpp>
#include <set>

namespace troupe {
namespace {

using profile_verb = change_profile::verb;

std::string url_of(const std::string& name) { return "/1.0/profiles/" + name; }

// Settings that the profile has already are not validated again, so that a profile with several forbidden ones can be
// corrected step by step.
outcome<void> check_restrictions(const project_facts& in, expansion wanted, schema::ProfileSpec::Reader before) {
  expansion had{to_map(before.getConfig()), to_map(before.getDevices())};
  std::erase_if(wanted.config,
                [&](auto& key) { return key.second.empty() || get(had.config, key.first) == key.second; });
  for (auto& [name, device] : had.devices)
    if (auto at = wanted.devices.find(name); at != wanted.devices.end() && at->second == device)
      wanted.devices.erase(at);
  return check_profile_allowed(in, wanted);
}

// What the profile says already is not asked again, as far as it is about this host and about who asks.
outcome<void> check(const snapshot& records, const header& head, schema::ProfilePut::Reader put,
                    schema::ProfileSpec::Reader before) {
  auto config = to_map(put.getConfig());
  auto devices = to_map(put.getDevices());
  if (auto good = check_text("description", view(put.getDescription())); !good) return good;
  if (auto good = check_instance_config(config, to_map(before.getConfig())); !good) return good;
  for (auto& [key, value] : config)
    if (key.starts_with("volatile.") || key.starts_with("image."))
      return fail(fault::invalid, "Config key \"" + key + "\" cannot be set on a profile");
  if (auto good = check_devices(devices); !good) return good;
  if (auto good = check_seen_volumes(head.who, head.project, to_map(before.getDevices()), devices); !good) return good;
  return check_restrictions(find_project(records, head.project), {std::move(config), std::move(devices)}, before);
}

bool uses(schema::InstanceSpec::Reader spec, std::string_view profile) {
  for (auto used : spec.getProfiles())
    if (view(used) == profile) return true;
  return false;
}

bool is_down(const snapshot& records, schema::InstanceSpec::Reader spec) {
  return shown_status_of(records, spec).read([](auto s) {
    return s.getState() == schema::InstanceStatus::State::STOPPED;
  });
}

// A root disk that instances live on must not vanish or move under them, and what their project forbids does not come
// by way of a profile either.
outcome<project_use> judge_user(const resolved_instance& it, schema::InstanceSpec::Reader spec) {
  auto root = root_disk(it.effective.devices);
  if (!root || get(*root, "pool") != view(spec.getPool()))
    return fail(fault::in_use, "Instance \"" + text(spec.getName()) + "\" would lose its root disk");
  auto use =
      check_volumes_at(it.records, it.project.name, it.effective.devices, view(spec.getLocation())).and_then([&] {
        return judge(it);
      });
  if (!use) return use;
  outcome<void> good;
  if (get(it.effective.config, "raw.idmap") != get(it.before->config, "raw.idmap"))
    good = check_raw_idmap(it.type, {spec.getIdmapBase(), spec.getIdmapSize()}, it.effective.config);
  if (good && !is_down(it.records, spec)) good = check_running_change(*it.before, it.effective);
  return good ? use : fail(good.error().code, "Instance \"" + text(spec.getName()) + "\": " + good.error().message);
}

outcome<void> check_users_in(const snapshot& records, const std::string& project, const std::string& name,
                             expander& now, expander& as_if) {
  outcome<void> good;
  std::set<std::string, std::less<>> users;
  project_use before, sum;
  resolved_instance it{records, find_project(records, project)};
  records.scan(table::instances, project + "/", [&](std::string_view, std::string_view bytes) {
    message<schema::InstanceSpec>::from_bytes(bytes).read([&](schema::InstanceSpec::Reader spec) {
      if (!uses(spec, name)) return;
      it.type = spec.getType();
      it.effective = as_if(spec);
      it.before = now(spec);
      auto use = judge_user(it, spec);
      if (!use) return void(good = tl::unexpected{use.error()});
      users.insert(text(spec.getName()));
      before += countable_use(it.type, *it.before);
      sum += *use;
    });
    return good.has_value();
  });
  // As with an instance: who takes no more than before may go on.
  if (!good || !is_limited(it.project.config) || larger(before, sum) == before) return good;
  sum += use_of_project(records, project, [&](std::string_view instance) { return users.contains(instance); });
  return check_limits(it.project, sum);
}

/// Whether all who name the profile may have it as it will be, and the marks for the commit.
outcome<batch> admit_profile(const snapshot& records, const std::string& home, const std::string& name,
                             const message<schema::ProfileSpec>& after) {
  std::vector<write> changed{put(table::profiles, in_project(home, name), after)};
  expander now{records}, as_if{records, changed};
  for (auto& project : projects_with_profiles_of(records, home))
    if (auto good = check_users_in(records, project, name, now, as_if); !good) return tl::unexpected{good.error()};
  return changed_rules(records, home);
}

// Those that run follow at once, and `all` if the next start is to be another one.
std::vector<saga_step> steps_of_users(const snapshot& records, const std::string& home, const std::string& name,
                                      bool all) {
  std::vector<saga_step> out;
  for (auto& project : projects_with_profiles_of(records, home))
    each_own_instance(records, project + "/", [&](const std::string&, schema::InstanceSpec::Reader spec) {
      if (uses(spec, name) && (all || !is_down(records, spec)))
        out.push_back({"instance.follow", {{"project", project}, {"name", text(spec.getName())}}});
    });
  return out;
}

message<schema::ProfileSpec> merged(const message<schema::ProfileSpec>& before, const change_profile& request) {
  return request.body.read([&](schema::ProfilePut::Reader put) {
    auto config = to_map(put.getConfig());
    auto devices = to_map(put.getDevices());
    if (request.what == profile_verb::patch)
      before.read([&](auto p) {
        for (auto& [key, value] : to_map(p.getConfig())) config.emplace(key, value);
        for (auto& [name, device] : to_map(p.getDevices())) devices.emplace(name, device);
      });
    std::erase_if(config, [](auto& entry) { return entry.second.empty(); });
    return changed(before, [&](schema::ProfileSpec::Builder p) {
      if (request.what != profile_verb::patch || put.hasDescription()) p.setDescription(put.getDescription());
      fill(p.initConfig(static_cast<unsigned>(config.size())), config);
      fill(p.initDevices(static_cast<unsigned>(devices.size())), devices);
    });
  });
}

std::shared_ptr<saga> new_saga(const change_profile& request, std::string kind, std::string description) {
  auto plan = std::make_shared<saga>();
  plan->kind = std::move(kind);
  plan->description = std::move(description);
  plan->head = request.head;
  plan->entity = "profile/" + in_project(request.head->project, request.name);
  return plan;
}

// Images that name the profile follow it; of one that is gone (`to` empty) they forget the name.
void follow_in_images(batch& commit, const snapshot& records, const std::string& project, const std::string& from,
                      const std::string& to) {
  follow_profile_change(commit, records, project, from, to);
  records.scan(table::images, "", [&](std::string_view key, std::string_view bytes) {
    if (home_of(records, key.substr(0, key.find('/')), feature::profiles) != project) return true;
    auto image = message<schema::ImageSpec>::from_bytes(bytes);
    auto names = image.read([](auto i) { return to_vector(i.getProfiles()); });
    auto at = std::find(names.begin(), names.end(), from);
    if (at == names.end()) return true;
    if (to.empty())
      names.erase(at);
    else
      *at = to;
    commit.conditions.push_back(unchanged(records, table::images, std::string{key}));
    commit.writes.push_back(put(table::images, std::string{key}, changed(image, [&](schema::ImageSpec::Builder i) {
                                  fill(i.initProfiles(static_cast<unsigned>(names.size())), names);
                                })));
    return true;
  });
}

/// Nobody names what is not there, but for instances that an older release has left: they are judged with what they
/// get.
outcome<void> judge_newcomer(saga& plan, const snapshot& records, const std::string& project, const std::string& name,
                             const message<schema::ProfileSpec>& record) {
  auto key = in_project(project, name);
  if (auto good = check_plain_name("Profile", name); !good) return good;
  if (records.get(table::profiles, key)) return fail(fault::already_exists, "The profile already exists");
  plan.commit.conditions.push_back(absent(table::profiles, key));
  plan.commit.writes.push_back(put(table::profiles, key, record));
  if (!find_missing_profiles(plan.commit, records) || users_of_profile(records, project, name).empty()) return {};
  plan.admit = [project, name, record, first = plan.admit](const snapshot& now) -> outcome<batch> {
    if (auto good = first ? first(now) : outcome<batch>{}; !good) return good;
    return admit_profile(now, project, name, record);
  };
  plan.after = steps_of_users(records, project, name, false);
  auto good = plan.admit(records);
  return good ? outcome<void>{} : tl::unexpected{good.error()};
}

outcome<std::shared_ptr<saga>> plan_create(const snapshot& records, const change_profile& request) {
  auto plan = new_saga(request, "profile.create", "Creating profile");
  auto& project = request.head->project;
  auto empty = message<schema::ProfileSpec>::make([&](schema::ProfileSpec::Builder p) {
    p.setName(request.name);
    p.setProject(project);
  });
  if (auto good = judge_newcomer(*plan, records, project, request.name, merged(empty, request)); !good)
    return tl::unexpected{good.error()};
  keep_project(plan->commit, records, project);
  plan->commit.events.push_back(
      lifecycle_event(*request.head, "profile", request.name, "profile-created", url_of(request.name)));
  return plan;
}

outcome<std::shared_ptr<saga>> plan_update(const snapshot& records, const change_profile& request,
                                           const message<schema::ProfileSpec>& record) {
  auto& project = request.head->project;
  auto key = in_project(project, request.name);
  auto after = merged(record, request);
  auto plan = new_saga(request, "profile.update", "Updating profile");
  plan->admit = [project, name = request.name, after](const snapshot& now) {
    return admit_profile(now, project, name, after);
  };
  if (auto good = plan->admit(records); !good) return tl::unexpected{good.error()};
  plan->commit.conditions.push_back(unchanged(records, table::profiles, key));
  auto config_of = [](const message<schema::ProfileSpec>& of) {
    return of.read([](auto p) { return to_map(p.getConfig()); });
  };
  plan->after = steps_of_users(records, project, request.name, changes_seed(config_of(record), config_of(after)));
  plan->commit.writes.push_back(put(table::profiles, key, after));
  plan->commit.events.push_back(
      lifecycle_event(*request.head, "profile", request.name, "profile-updated", url_of(request.name)));
  return plan;
}

outcome<std::shared_ptr<saga>> plan_leaving(const snapshot& records, const change_profile& request,
                                            const message<schema::ProfileSpec>& record) {
  bool remove = request.what == profile_verb::remove;
  if (request.name == "default")
    return fail(fault::forbidden, std::string{"The 'default' profile cannot be "} + (remove ? "deleted" : "renamed"));
  auto& project = request.head->project;
  auto key = in_project(project, request.name);
  auto plan = new_saga(request, remove ? "profile.delete" : "profile.rename", "Changing profile");
  plan->admit = [project, name = request.name](const snapshot& now) -> outcome<batch> {
    if (!users_of_profile(now, project, name).empty()) return fail(fault::in_use, "Profile is currently in use");
    return changed_rules(now, project);
  };
  if (auto good = plan->admit(records); !good) return tl::unexpected{good.error()};
  plan->commit.conditions.push_back(unchanged(records, table::profiles, key));
  plan->commit.writes.push_back(erase(table::profiles, key));
  follow_in_images(plan->commit, records, project, request.name, request.new_name);
  if (remove) {
    plan->commit.events.push_back(
        lifecycle_event(*request.head, "profile", request.name, "profile-deleted", url_of(request.name)));
    return plan;
  }
  auto& to = request.new_name;
  auto renamed = changed(record, [&](auto p) { p.setName(to); });
  if (auto good = judge_newcomer(*plan, records, project, to, renamed); !good) return tl::unexpected{good.error()};
  plan->commit.renames.push_back({table::profiles, key, in_project(project, to)});
  plan->commit.events.push_back(
      lifecycle_event(*request.head, "profile", to, "profile-renamed", url_of(to), {{"old_name", request.name}}));
  return plan;
}

outcome<std::shared_ptr<saga>> plan_rest(const snapshot& records, const change_profile& request) {
  auto record = load<schema::ProfileSpec>(records, table::profiles, in_project(request.head->project, request.name));
  if (!record) return fail(fault::not_found, "Profile not found");
  if (!request.etag.empty() && request.etag != etag_of(record->bytes()))
    return fail(fault::precondition, "The profile was changed in the meantime (ETag does not match)");
  bool changes = request.what == profile_verb::update || request.what == profile_verb::patch;
  return changes ? plan_update(records, request, *record) : plan_leaving(records, request, *record);
}

outcome<std::shared_ptr<saga>> make_plan(const snapshot& records, const change_profile& request) {
  if (request.what != profile_verb::rename && request.what != profile_verb::remove) {
    auto key = in_project(request.head->project, request.name);
    auto before = load<schema::ProfileSpec>(records, table::profiles, key).value_or(message<schema::ProfileSpec>{});
    auto good = request.body.read(
        [&](auto put) { return before.read([&](auto p) { return check(records, *request.head, put, p); }); });
    if (!good) return tl::unexpected{good.error()};
  }
  return request.what == profile_verb::create ? plan_create(records, request) : plan_rest(records, request);
}

} // namespace

caf::behavior profiles(caf::event_based_actor* self, services& with) {
  return handlers{
      [self, &with](const change_profile& request) -> answers<operation_record> {
        auto plan = make_plan(with.db.read(), request);
        if (!plan) return plan.error();
        return hand_over(self, with.find(role::operations), begin_saga{*plan});
      },
  };
}

} // namespace troupe

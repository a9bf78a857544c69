#include "actors/images/image_change.hpp"

#include "actors/projects/instance_admission.hpp"
#include "actors/records/image_records.hpp"
#include "actors/records/names.hpp"

#include <algorithm>

namespace troupe {
namespace {

std::string alias_url(const std::string& name) { return "/1.0/images/aliases/" + name; }

message<schema::ImageAliasEntry> make_alias(const std::string& name, const std::string& target,
                                            const std::string& description) {
  return message<schema::ImageAliasEntry>::make([&](schema::ImageAliasEntry::Builder alias) {
    alias.setName(name);
    alias.setTarget(target);
    alias.setDescription(description);
  });
}

} // namespace

std::string image_url(const std::string& fingerprint) { return "/1.0/images/" + fingerprint; }

std::shared_ptr<saga> image_saga(std::shared_ptr<const header> head, std::string kind, std::string description,
                                 const std::string& entity) {
  auto plan = std::make_shared<saga>();
  plan->kind = std::move(kind);
  plan->description = std::move(description);
  plan->head = std::move(head);
  plan->entity = "image/" + entity;
  return plan;
}

outcome<void> check_new_aliases(const snapshot& records, std::string_view project,
                                const std::vector<image_alias>& aliases) {
  for (auto& [alias, description] : aliases) {
    if (auto good = check_alias_name(alias); !good) return good;
    if (auto good = check_text("description", description); !good) return good;
    if (records.get(table::aliases, in_project(project, alias)))
      return fail(fault::already_exists, "Alias \"" + alias + "\" already exists");
  }
  return {};
}

void add_aliases(batch& into, std::string_view project, const std::string& fingerprint,
                 const std::vector<image_alias>& aliases) {
  for (auto& [alias, description] : aliases) {
    auto key = in_project(project, alias);
    into.conditions.push_back(absent(table::aliases, key));
    into.writes.push_back(put(table::aliases, key, make_alias(alias, fingerprint, description)));
  }
}

void remove_image(batch& into, const snapshot& records, const std::string& project, const std::string& fingerprint,
                  const std::string& successor) {
  auto key = in_project(project, fingerprint);
  into.conditions.push_back(unchanged(records, table::images, key));
  into.writes.push_back(erase(table::images, key));
  forget_image_use(into, project, fingerprint);
  if (project == "default") follow_image_change(into, records, fingerprint, successor); // only its images are inherited
  // Who else has the image keeps files and volumes; that must not change until the commit.
  records.scan(table::projects, "", [&](std::string_view other, std::string_view) {
    if (other != project) into.conditions.push_back(unchanged(records, table::images, in_project(other, fingerprint)));
    return true;
  });
  if (projects_with_image(records, fingerprint).size() > 1) return;
  records.scan(table::image_volumes, "", [&](std::string_view volume, std::string_view) {
    if (volume.ends_with("/image/" + fingerprint))
      into.writes.push_back(erase(table::image_volumes, std::string{volume}));
    return true;
  });
}

std::vector<saga_step> steps_after_removal(const snapshot& records, const std::string& fingerprint) {
  std::vector<saga_step> out;
  records.scan(table::image_volumes, "", [&](std::string_view volume, std::string_view) {
    if (volume.ends_with("/image/" + fingerprint))
      out.push_back(
          {"image.unload", {{"pool", std::string{volume.substr(0, volume.find('/'))}}, {"image", fingerprint}}});
    return true;
  });
  out.push_back({"image.forget", {{"image", fingerprint}}});
  return out;
}

std::vector<std::string> aliases_of(const snapshot& records, const std::string& project, std::string_view fingerprint) {
  std::vector<std::string> out;
  records.scan(table::aliases, project + "/", [&](std::string_view key, std::string_view bytes) {
    if (message<schema::ImageAliasEntry>::from_bytes(bytes).read(
            [&](auto a) { return view(a.getTarget()) == fingerprint; }))
      out.emplace_back(key);
    return true;
  });
  return out;
}

outcome<std::shared_ptr<saga>> plan_delete(const services& with, const delete_image& request) {
  auto records = with.db.read();
  auto& project = request.head->project;
  auto fingerprint = full_fingerprint(records, project, request.fingerprint);
  if (!fingerprint) return tl::unexpected{fingerprint.error()};
  auto plan = image_saga(in_project_asked(request.head, request.asked), "image.delete", "Deleting image", *fingerprint);
  plan->resources = {{"images", {url_of_in("images", project, *fingerprint)}}};
  remove_image(plan->commit, records, project, *fingerprint);
  for (auto& alias : aliases_of(records, project, *fingerprint))
    plan->commit.writes.push_back(erase(table::aliases, alias));
  plan->commit.events.push_back(
      lifecycle_event(*request.head, "image", *fingerprint, "image-deleted", image_url(*fingerprint)));
  if (projects_with_image(records, *fingerprint).size() == 1) plan->after = steps_after_removal(records, *fingerprint);
  return plan;
}

outcome<std::shared_ptr<saga>> plan_update(const services& with, const update_image& request) {
  auto records = with.db.read();
  auto& project = request.request.head->project;
  auto fingerprint = full_fingerprint(records, project, request.fingerprint);
  if (!fingerprint) return tl::unexpected{fingerprint.error()};
  auto image_key = in_project(project, *fingerprint);
  auto record = load<schema::ImageSpec>(records, table::images, image_key);
  if (!request.etag.empty() && request.etag != etag_of_image(records, request.asked, *record))
    return fail(fault::precondition, "The image was changed in the meantime (ETag does not match)");
  return request.request.body.read([&](schema::ImagePut::Reader put_) -> outcome<std::shared_ptr<saga>> {
    auto has = [&](std::string_view field) {
      return !request.patch || std::find(request.given.begin(), request.given.end(), field) != request.given.end();
    };
    if (has("auto_update") && put_.getAutoUpdate() && !record->read([](auto i) { return i.hasUpdateSource(); }))
      return fail(fault::invalid, "The image has no source server to update it from");
    auto properties = to_map(put_.getProperties());
    for (auto& [key, value] : properties)
      if (auto good = check_text("properties." + key, value); !good) return tl::unexpected{good.error()};
    if (auto good = check_profiles(records, find_project(records, request.asked), to_vector(put_.getProfiles())); !good)
      return tl::unexpected{good.error()};
    if (request.patch)
      for (auto& [key, value] : record->read([](auto i) { return to_map(i.getProperties()); }))
        properties.emplace(key, value);
    auto plan = image_saga(request.request.head, "image.update", "Updating image", *fingerprint);
    plan->commit.conditions.push_back(unchanged(records, table::images, image_key));
    bool sets_profiles = has("profiles") && put_.hasProfiles(), apart = has_own_image_profiles(records, request.asked);
    if (sets_profiles && apart) {
      auto list = put_image_profiles(request.asked, *fingerprint, to_vector(put_.getProfiles()));
      plan->commit.conditions.push_back(unchanged(records, list.where, list.key));
      plan->commit.writes.push_back(std::move(list));
    }
    plan->commit.writes.push_back(put(table::images, image_key, changed(*record, [&](schema::ImageSpec::Builder image) {
                                        if (has("auto_update")) image.setAutoUpdate(put_.getAutoUpdate());
                                        if (has("public")) image.setPublic(put_.getPublic());
                                        if (has("expires_at")) image.setExpiresAt(put_.getExpiresAt());
                                        if (has("properties"))
                                          fill(image.initProperties(static_cast<unsigned>(properties.size())),
                                               properties);
                                        if (sets_profiles && !apart) image.setProfiles(put_.getProfiles());
                                      })));
    plan->commit.events.push_back(
        lifecycle_event(*request.request.head, "image", *fingerprint, "image-updated", image_url(*fingerprint)));
    return plan;
  });
}

outcome<std::shared_ptr<saga>> plan_alias(const services& with, const change_alias& request) {
  auto records = with.db.read();
  auto& project = request.head->project;
  auto key = in_project(project, request.name);
  auto record = load<schema::ImageAliasEntry>(records, table::aliases, key);
  auto plan = image_saga(request.head, "image.alias", "Changing image alias", request.name);
  auto& commit = plan->commit;
  auto tell = [&](std::string_view action, const std::string& name, const config_map& context) {
    commit.events.push_back(lifecycle_event(*request.head, "image-alias", name, action, alias_url(name), context));
  };
  using verb = change_alias::verb;
  if (request.what == verb::create) {
    if (auto good = check_alias_name(request.name); !good) return tl::unexpected{good.error()};
    if (record) return fail(fault::already_exists, "Alias \"" + request.name + "\" already exists");
  } else {
    if (!record) return fail(fault::not_found, "Alias not found");
    if (!request.etag.empty() && request.etag != etag_of(record->bytes()))
      return fail(fault::precondition, "The alias was changed in the meantime (ETag does not match)");
  }
  if (auto good = check_text("description", request.description); !good) return tl::unexpected{good.error()};
  commit.conditions.push_back(unchanged(records, table::aliases, key));
  if (request.what == verb::create || request.what == verb::update) {
    auto [old_target, old_description] = record ? record->read([](auto a) {
      return std::pair{text(a.getTarget()), text(a.getDescription())};
    })
                                                : std::pair<std::string, std::string>{};
    auto target = full_fingerprint(records, project, request.keep_target ? old_target : request.target);
    if (!target) return tl::unexpected{target.error()};
    commit.writes.push_back(
        put(table::aliases, key,
            make_alias(request.name, *target, request.keep_description ? old_description : request.description)));
    tell(request.what == verb::create ? "image-alias-created" : "image-alias-updated", request.name,
         {{"target", *target}});
  } else {
    commit.writes.push_back(erase(table::aliases, key));
    if (request.what == verb::remove) {
      tell("image-alias-deleted", request.name, {});
    } else {
      if (auto good = check_alias_name(request.new_name); !good) return tl::unexpected{good.error()};
      auto to = in_project(project, request.new_name);
      if (records.get(table::aliases, to))
        return fail(fault::already_exists, "Alias \"" + request.new_name + "\" already exists");
      commit.conditions.push_back(absent(table::aliases, to));
      commit.renames.push_back({table::aliases, key, to});
      commit.writes.push_back(put(table::aliases, to, changed(*record, [&](auto a) { a.setName(request.new_name); })));
      tell("image-alias-renamed", request.new_name, {{"old_name", request.name}});
    }
  }
  return plan;
}

} // namespace troupe

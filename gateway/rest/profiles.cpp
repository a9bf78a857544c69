#include "actors/projects/profiles.hpp"

#include "actors/records/project_homes.hpp"
#include "gateway/rest/all_projects.hpp"
#include "gateway/rest/request.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/views/json_lists.hpp"

namespace troupe {
namespace {

using profile_verb = change_profile::verb;
using profile_record = message<schema::ProfileSpec>;

using profile_users =
    std::map<std::string, std::vector<std::string>, std::less<>>; // PROJECT/PROFILE -> instances' URLs

// A list reads the instances once, not once for each profile.
profile_users users_of_all_profiles(const snapshot& records) {
  profile_users out;
  records.scan(table::instances, "", [&](std::string_view, std::string_view bytes) {
    message<schema::InstanceSpec>::from_bytes(bytes).read([&](schema::InstanceSpec::Reader spec) {
      auto home = home_of(records, view(spec.getProject()), feature::profiles);
      for (auto name : spec.getProfiles())
        out[in_project(home, view(name))].push_back(
            url_of_in("instances", view(spec.getProject()), view(spec.getName())));
    });
    return true;
  });
  return out;
}

std::string profile_json(const rest_request& from, const profile_record& profile,
                         const std::vector<std::string>& users) {
  std::string out = "{";
  profile.read([&](schema::ProfileSpec::Reader p) {
    write_json_fields(out, p);
    write_json_name(out, "project");
    write_json_string(out, view(p.getProject()));
    write_used_by(out, from.head->who, users);
  });
  return out + "}";
}

void change(const rest_request& from, profile_verb what, const std::string& name, const std::string& location) {
  auto body = body_of<schema::ProfilePut>(from);
  if (!body) return reply_error(from, body.error());
  ask_sync(from, role::profiles, location, change_profile{what, from.head, name, {}, from.etag(), *body});
}

} // namespace

void get_profiles(const rest_request& from) {
  reply_from_blocking_thread(from, [from]() -> outcome<std::string> {
    auto records = from.with().db.read();
    json_list list;
    auto users = from.recursion() == 0 ? profile_users{} : users_of_all_profiles(records);
    bool all = is_true(from.http->parameter("all-projects"));
    records.scan(table::profiles, all ? "" : from.head->project + "/",
                 [&](std::string_view key, std::string_view bytes) {
                   auto thing = split_key(key);
                   if (!from.head->who.may("can_view", {"profile", all ? thing.project : from.project, thing.name}))
                     return true;
                   if (from.recursion() == 0)
                     list.url("/1.0/profiles/", all ? with_project(thing) : thing.name);
                   else
                     list.next() += profile_json(from, profile_record::from_bytes(bytes), users[std::string{key}]);
                   return true;
                 });
    return std::move(list).take();
  });
}

void get_profile(const rest_request& from) {
  auto records = from.with().db.read();
  auto profile = load<schema::ProfileSpec>(records, table::profiles, in_project(from.head->project, from.parameter(0)));
  if (!profile) return reply_error(from, {fault::not_found, "Profile not found"});
  reply_sync(from, profile_json(from, *profile, users_of_profile(records, from.head->project, from.parameter(0))),
             etag_of(profile->bytes()));
}

void post_profiles(const rest_request& from) {
  auto post = body_of<schema::ProfilesPost>(from);
  if (!post) return reply_error(from, post.error());
  post->read([&](schema::ProfilesPost::Reader p) {
    auto put = message<schema::ProfilePut>::make([&](schema::ProfilePut::Builder b) {
      b.setDescription(p.getDescription());
      b.setConfig(p.getConfig());
      b.setDevices(p.getDevices());
    });
    auto name = text(p.getName());
    ask_sync(from, role::profiles, "/1.0/profiles/" + name,
             change_profile{profile_verb::create, from.head, name, {}, {}, put});
  });
}

void put_profile(const rest_request& from) { change(from, profile_verb::update, from.parameter(0), ""); }
void patch_profile(const rest_request& from) { change(from, profile_verb::patch, from.parameter(0), ""); }

void post_profile(const rest_request& from) {
  auto body = body_of<schema::Rename>(from);
  if (!body) return reply_error(from, body.error());
  auto to = body->read([](auto post) { return text(post.getName()); });
  ask_sync(from, role::profiles, "/1.0/profiles/" + to,
           change_profile{profile_verb::rename, from.head, from.parameter(0), to, {}, {}});
}

void delete_profile(const rest_request& from) {
  ask_sync(from, role::profiles, "", change_profile{profile_verb::remove, from.head, from.parameter(0), {}, {}, {}});
}

} // namespace troupe

#include "cli/init/cluster_setup.hpp"

#include "cli/base/fields.hpp"
#include "cli/cluster/kinds.hpp"
#include "cli/cluster/membership.hpp"
#include "cli/cluster/pem_file.hpp"
#include "messages/try.hpp"

#include <algorithm>

namespace troupe {

using nlohmann::json;

namespace {

using line_taker = std::function<void(const std::string&)>;

void pass_over_others(json& object, bool (*is_kept)(const std::string& key), const line_taker& say) {
  for (auto at = object.begin(); at != object.end();) {
    bool kept = is_kept(at.key());
    if (!kept) say("Skipped " + at.key() + ", which a joining server gets from the cluster");
    at = kept ? std::next(at) : object.erase(at);
  }
}

std::string wanted_member_name(const json& wish) {
  if (auto name = text_of(wish, "server_name"); !name.empty()) return name;
  auto token = read_member_token(text_of(wish, "cluster_token"));
  return token ? token->server_name : usual_member_name();
}

/// The first member's preseed may name members that join later.
outcome<void> add_present_members(const server& daemon, const json& group, json& members, const line_taker& say) {
  for (auto& name : group.value("members", std::vector<std::string>{})) {
    auto known = daemon.get(member_kind.collection + ("/" + percent_encoded(name)));
    if (!known && known.error().code != fault::not_found) return tl::unexpected{known.error()};
    if (!known)
      say("Skipped " + name + " in cluster group " + text_of(group, "name") + ": it is not a member");
    else if (std::find(members.begin(), members.end(), json(name)) == members.end())
      members.push_back(name);
  }
  return {};
}

outcome<void> apply_group(const server& daemon, const json& wanted, const line_taker& say) {
  auto group = make_resource(member_group_kind, {daemon, "default"}, text_of(wanted, "name"));
  bool is_new = !read_resource(group), differs = false;
  if (is_new) TRY(create_resource(group.on, member_group_kind.collection, {{"name", group.name}}));
  auto done = change_resource(group, [&](json& writable) {
    auto before = writable;
    if (auto description = text_of(wanted, "description"); !description.empty()) writable["description"] = description;
    auto added = add_present_members(daemon, wanted, writable["members"], say);
    differs = writable != before;
    return added;
  });
  if (done && (is_new || differs)) say((is_new ? "Created " : "Updated ") + group.title());
  return done;
}

} // namespace

bool joins_cluster(const json& setup) {
  auto wish = setup.value("cluster", json::object());
  return !text_of(wish, "cluster_token").empty() || !text_of(wish, "cluster_address").empty();
}

void keep_what_joiners_own(json& setup, const line_taker& say) {
  pass_over_others(
      setup, [](const std::string& part) { return part == "config" || part.starts_with("cluster"); }, say);
  if (setup.contains("config"))
    pass_over_others(
        setup["config"], [](const std::string& key) { return key.ends_with("_address"); }, say);
}

outcome<void> apply_cluster(const server& daemon, json wish, const line_taker& say) {
  auto present = TRY(member_name(daemon));
  auto name = wanted_member_name(wish);
  if (present == name) {
    say("This server is already in a cluster, as " + name);
    return {};
  }
  wish["server_name"] = name;
  if (auto path = text_of(wish, "cluster_certificate_path"); !path.empty()) {
    auto certificate = TRY(read_pem_file(path));
    wish["cluster_certificate"] = certificate;
  }
  wish.erase("cluster_certificate_path");
  return become_member(daemon, std::move(wish)).map(say);
}

outcome<void> apply_cluster_groups(const server& daemon, const json& groups, const line_taker& say) {
  auto name = TRY(member_name(daemon));
  if (name.empty()) {
    say("Ignored cluster_groups, which cannot be set up this way");
    return {};
  }
  for (auto& group : groups)
    if (auto done = apply_group(daemon, group, say); !done)
      return fail(done.error().code,
                  "Cannot set up cluster group " + text_of(group, "name") + ": " + done.error().message);
  return {};
}

} // namespace troupe

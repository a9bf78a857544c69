#include "cli/base/fields.hpp"
#include "cli/takeover/inventory.hpp"
#include "cli/takeover/steps.hpp"
#include "messages/boolean.hpp"
#include "messages/time.hpp"
#include "messages/try.hpp"

#include <set>

namespace troupe {
namespace {

using nlohmann::json;

constexpr const char* uuid_key = "volatile.uuid";
constexpr const char* id_field = "troupe_id"; // older journals lack it

bool is_custom_volume(const json& entry) { return text_of(entry, "type") == "custom"; }

std::string adopted_title(const json& entry) {
  auto project = text_of(entry, "project") + '/', name = text_of(entry, "name");
  return is_custom_volume(entry) ? "storage volume " + project + text_of(entry, "pool") + '/' + name
                                 : "instance " + project + name;
}

std::string adopted_path(const json& entry, const char* below = "") {
  if (!is_custom_volume(entry)) return instance_path(entry, below);
  return in_project_of(entry, "/1.0/storage-pools/" + percent_encoded(text_of(entry, "pool")) + "/volumes/custom/" +
                                  percent_encoded(text_of(entry, "name")) + below);
}

int64_t creation_time(const json& entry) { return from_rfc3339(text_of(entry, "created_at")).value_or(0); }

// The journal of an earlier release has the old server's values, which may be missing or ambiguous.
bool is_replaced(const json& inventory, const json& was, const json& now) {
  if (creation_time(was) > 0 && creation_time(was) != creation_time(now)) return true;
  auto uuid = config_of(was, uuid_key);
  if (is_custom_volume(was) || uuid.empty() || uuid == config_of(now, uuid_key)) return false;
  auto& all = inventory.at("instances");
  return std::count_if(all.begin(), all.end(), [&](auto& each) { return config_of(each, uuid_key) == uuid; }) == 1;
}

bool is_privileged(const json& instance) {
  return is_true(text_of(instance.value("expanded_config", json::object()), "security.privileged"));
}

outcome<std::string> id_of_adopted(const takeover_journal& journal, const json& entry) {
  auto reply = TRY(journal.daemon().http().send({.target = adopted_path(entry)}));
  return reply.headers["x-troupe-id"];
}

// Of instances that share a UUID or a MAC address on the old server, only the first keeps it.
outcome<void> check_arrived(const takeover_journal& journal, const json& was, const json& now) {
  const auto& all = journal.inventory.at("instances");
  auto is_unique = [&](const std::string& key) {
    return std::count_if(all.begin(), all.end(),
                         [&](auto& each) { return config_of(each, key) == config_of(was, key); }) == 1;
  };
  auto differs = [&](const std::string& what) {
    return fail(fault::backend_failed, "The " + adopted_title(was) + " has arrived with other " + what);
  };
  if (TRY(list_at(journal.daemon(), adopted_path(was, "/snapshots"))).size() < was.at("snapshots").size())
    return differs("snapshots");
  for (const auto& [key, value] : now.at("config").items()) {
    bool is_identity = key == uuid_key || key == "volatile.cloud-init.instance-id" || key.ends_with(".hwaddr");
    if (is_identity && !is_custom_volume(was) && !config_of(was, key).empty() && value != config_of(was, key) &&
        is_unique(key) && is_unique(uuid_key))
      return differs(key);
  }
  return {};
}

outcome<void> compare_adopted(json& out, const takeover_journal& journal, const json& was) {
  auto now = journal.daemon().get(adopted_path(was));
  if (!now) return now.error().code == fault::not_found ? outcome<void>{} : tl::unexpected{now.error()};
  auto title = adopted_title(was);
  if (is_replaced(journal.inventory, was, *now) ||
      (was.contains(id_field) && was[id_field] != TRY(id_of_adopted(journal, was))))
    out["added"].push_back(title + ", which is not the one that had this name");
  else if (is_privileged(was) && !is_privileged(*now))
    out["privileged"].push_back(title);
  for (auto backups = TRY(list_at(journal.daemon(), adopted_path(was, "/backups"))); auto& backup : backups)
    out["dropped"].push_back("backup " + text_of(backup, "name") + " of " + title);
  return {};
}

outcome<void> note_new_images(json& out, const takeover_journal& journal) {
  std::set<std::string> seen;
  for (auto& image : journal.inventory.at("images")) seen.insert(text_of(image, "fingerprint"));
  for (auto images = TRY(list_at(journal.daemon(), "/1.0/images?all-projects=true")); auto& image : images)
    if (!image.value("cached", false) && seen.insert(text_of(image, "fingerprint")).second)
      out["dropped"].push_back("image " + text_of(image, "fingerprint"));
  return {};
}

} // namespace

outcome<void> record_identities(takeover_journal& journal) {
  for (const auto* section : {"instances", "volumes"})
    TRY(for_all(journal.inventory[section], [&](const json& was) {
      return journal.daemon().get(adopted_path(was)).and_then([&](const json& now) {
        return check_arrived(journal, was, now);
      });
    }));
  for (auto* section : {"instances", "volumes"})
    for (auto& entry : journal.inventory[section]) {
      auto now = TRY(journal.daemon().get(adopted_path(entry)));
      entry[id_field] = TRY(id_of_adopted(journal, entry));
      entry["created_at"] = now.at("created_at");
      if (!is_custom_volume(entry)) entry["config"][uuid_key] = config_of(now, uuid_key);
    }
  return {};
}

outcome<json> review_undo(const takeover_journal& journal) {
  if (TRY(journal.daemon().get("/1.0")).value("/environment/server_clustered"_json_pointer, false))
    return fail(fault::wrong_state,
                "Troupe is a cluster member now, and an undo would delete the resources of all members");
  auto out = TRY(ask_daemon(journal.daemon(), "compare", journal.inventory.at("pools")));
  for (auto* section : {"instances", "volumes"})
    for (auto& entry : journal.inventory.at(section)) TRY(compare_adopted(out, journal, entry));
  TRY(note_new_images(out, journal));
  return out;
}

} // namespace troupe

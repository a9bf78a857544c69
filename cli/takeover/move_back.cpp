#include "cli/base/fields.hpp"
#include "cli/takeover/inventory.hpp"
#include "cli/takeover/steps.hpp"
#include "messages/try.hpp"

#include <iostream>

namespace troupe {

using nlohmann::json;

namespace {

/// Deletes what Troupe has now, which may be more or less than the inventory. The pools must have been released.
class record_removal {
public:
  explicit record_removal(const takeover_journal& journal) : journal_{journal}, daemon_{journal.daemon()} {}

  outcome<void> remove_instances_and_volumes() const {
    TRY(for_all(TRY(list_at(daemon_, "/1.0/instances?all-projects=true")), [&](const json& each) -> outcome<void> {
      if (each.at("expanded_config").contains("security.protection.delete"))
        TRY(daemon_.change("PATCH", instance_path(each), {{"config", {{"security.protection.delete", "false"}}}}));
      return concerning("release", "instance", each, daemon_.change("DELETE", instance_path(each), nullptr));
    }));
    TRY(in_all_projects("/1.0/profiles", [&](const json& profile, const std::string& path) {
      return profile["name"] == "default" ? daemon_.change("PUT", path, json::object()) : remove(path);
    }));
    for (auto pools = TRY(list_at(daemon_, "/1.0/storage-pools")); auto& pool : pools)
      TRY(remove_all("/1.0/storage-pools/" + percent_encoded(text_of(pool, "name")) + "/volumes/custom"));
    return {};
  }

  outcome<void> remove_networks() const {
    TRY(in_all_projects("/1.0/network-acls",
                        [&](auto&, auto& path) { return daemon_.change("PUT", path, json::object()); }));
    for (bool is_logical : {true, false})
      TRY(in_all_projects("/1.0/networks", [&](const json& network, const std::string& path) {
        return network.value("managed", false) && (network["type"] == "ovn") == is_logical ? remove(path) : json{};
      }));
    for (auto* path : {"/1.0/network-acls", "/1.0/network-address-sets", "/1.0/network-zones"}) TRY(remove_all(path));
    return {};
  }

  outcome<void> remove_clients() const {
    auto& own = journal_.own_server.at("urls");
    for (auto* section : {"certificates", "identities", "provider_groups", "groups"})
      for (auto urls = TRY(daemon_.get(find_copied_kind(section)->path)); auto& url : urls)
        if (std::find(own.begin(), own.end(), url) == own.end()) TRY(remove(url));
    return {};
  }

  // The volumes of images go with them, so this follows the return of the pools. The old server does not need it.
  void remove_images_and_projects() const {
    auto done = remove_all("/1.0/images").and_then([&]() -> outcome<void> {
      for (auto projects = TRY(daemon_.get("/1.0/projects")); auto& url : projects)
        if (url != "/1.0/projects/default") TRY(remove(url));
      return {};
    });
    if (!done) std::cerr << "Warning: Troupe keeps some images or projects: " << done.error().message << '\n';
  }

  // The restrictions would refuse some of the changes.
  outcome<void> reset_projects() const {
    for (auto projects = TRY(list_at(daemon_, "/1.0/projects")); auto& project : projects) {
      auto features = json::object();
      for (auto& [key, value] : project["config"].items())
        if (key.starts_with("features.")) features[key] = value;
      TRY(daemon_.change("PUT", "/1.0/projects/" + percent_encoded(text_of(project, "name")), {{"config", features}}));
    }
    return {};
  }

private:
  outcome<json> remove(const std::string& path) const {
    auto done = daemon_.change("DELETE", path, nullptr);
    return done || done.error().code != fault::not_found ? done : json{};
  }

  // A project also lists what it shares with the project "default", so an entry may be visited twice.
  outcome<void> in_all_projects(const std::string& collection,
                                const std::function<outcome<json>(const json&, const std::string& path)>& visit) const {
    for (auto projects = TRY(list_at(daemon_, "/1.0/projects")); auto& project : projects) {
      auto query = "?project=" + percent_encoded(text_of(project, "name"));
      for (auto entries = TRY(list_at(daemon_, collection + query)); auto& entry : entries) {
        auto path = collection + '/' + percent_encoded(entry.value("name", text_of(entry, "fingerprint")));
        if (auto done = visit(entry, path + query); !done)
          return fail(done.error().code, "Cannot release " + path + ": " + done.error().message);
      }
    }
    return {};
  }

  outcome<void> remove_all(const std::string& collection) const {
    return in_all_projects(collection, [&](auto&, auto& path) { return remove(path); });
  }

  const takeover_journal& journal_;
  const server daemon_;
};

outcome<void> release_storage(takeover_journal& journal) {
  auto daemon = journal.daemon();
  announce_step("Stopping the instances in Troupe");
  TRY(await_requests(daemon)); // or a shutdown that a killed client has begun would be cut short
  TRY(stop_in_order(daemon, TRY(running_instances(daemon))));
  auto changes = TRY(review_undo(journal));
  auto added = listed(changes, "added", ", ");
  if (!added.empty()) return fail(fault::wrong_state, "These were created meanwhile: " + added);
  for (const auto& url : changes["scheduled"]) TRY(daemon.change("DELETE", url, nullptr));
  announce_step("Releasing the storage pools");
  return ask_daemon(daemon, "release", journal.inventory["pools"]).map([](auto&&) {});
}

outcome<void> undo_finished(takeover_journal& journal) {
  auto released = release_storage(journal);
  if (released) TRY(copy_leases(journal.inventory, journal.state_directory(), journal.old.directory));
  if (released) return journal.enter(takeover_phase::returning);
  if (!journal.daemon().get("/1.0")) return released; // the daemon's successor can go on
  TRY(ask_daemon(journal.daemon(), "keep", journal.inventory["pools"]));
  announce_step("Starting the instances in Troupe again");
  auto started = start_in_order(journal.daemon(), journal.running);
  TRY(journal.enter(takeover_phase::done));
  return fail(released.error().code, released.error().message + (started ? "" : "; " + started.error().message));
}

outcome<void> return_everything(takeover_journal& journal) {
  auto daemon = journal.daemon();
  record_removal records{journal};
  announce_step("Removing Troupe's records");
  auto listeners = json::object();
  for (auto about = TRY(daemon.get("/1.0")); auto& [key, value] : about["config"].items())
    if (key.ends_with("_address") || key.starts_with("storage.")) listeners[key] = "";
  TRY(daemon.change("PATCH", "/1.0", {{"config", listeners}}));
  TRY(records.remove_clients());
  TRY(present_as(journal, journal.own_server["identity_files"], false));
  TRY(ask_daemon(daemon, "release", journal.inventory["pools"]));
  TRY(records.reset_projects());
  TRY(records.remove_instances_and_volumes());
  TRY(records.remove_networks());
  announce_step("Returning the storage pools");
  for (auto& pool : journal.inventory["pools"])
    TRY(concerning("return", "storage pool", pool, ask_daemon(daemon, "return", pool)));
  records.remove_images_and_projects();
  TRY(daemon.change("PUT", "/1.0", {{"config", journal.own_server["config"]}}));
  return journal.enter(takeover_phase::restarting);
}

// It starts those that ran when it was stopped, which may differ from those that ran in Troupe.
outcome<void> restart_old_server(takeover_journal& journal) {
  auto api = journal.old.api();
  announce_step("Starting " + journal.old.title + " and its instances");
  TRY(journal.old.start());
  auto surplus = TRY(running_instances(api));
  std::erase_if(surplus.get_ref<json::array_t&>(), [&](const json& instance) {
    auto is_it = [&](const json& each) { return instance_path(each) == instance_path(instance); };
    return std::any_of(journal.running.begin(), journal.running.end(), is_it);
  });
  auto stopped = stop_in_order(api, surplus), started = start_in_order(api, journal.running);
  TRY(journal.enter(takeover_phase::none));
  return started ? stopped : started;
}

} // namespace

outcome<void> switch_back(takeover_journal& journal) {
  using phase = takeover_phase;
  if (journal.phase() == phase::preparing || journal.phase() == phase::switching) TRY(await_requests(journal.daemon()));
  if (journal.phase() == phase::preparing) {
    record_removal{journal}.remove_images_and_projects();
    return journal.enter(phase::none);
  }
  if (journal.phase() == phase::switching)
    TRY(journal.old.stop().and_then([&] { return journal.enter(phase::returning); }));
  if (journal.phase() == phase::releasing) TRY(undo_finished(journal));
  if (journal.phase() == phase::returning) TRY(return_everything(journal));
  return restart_old_server(journal);
}

} // namespace troupe

#include "cli/base/fields.hpp"
#include "cli/takeover/change_watch.hpp"
#include "cli/takeover/inventory.hpp"
#include "cli/takeover/steps.hpp"
#include "messages/try.hpp"

namespace troupe {

using nlohmann::json;

namespace {

// An undo deletes everything that Troupe has of these.
outcome<void> note_own_resources(const server& daemon, json& obstacles) {
  if (TRY(daemon.get("/1.0")).value("/environment/server_clustered"_json_pointer, false))
    obstacles.push_back("Troupe is a cluster member; take the server over first, and create the cluster afterwards");
  for (std::string kind :
       {"storage-pools", "networks", "network-acls", "network-zones", "images", "projects", "profiles"})
    for (auto found = TRY(list_at(daemon, "/1.0/" + kind)); auto& each : found) {
      auto name = each.value("name", text_of(each, "fingerprint"));
      if (each.value("managed", true) && (name != "default" || (kind != "projects" && kind != "profiles")))
        obstacles.push_back("Troupe must be empty, but has " + kind + '/' + name + "; delete it first");
    }
  return {};
}

// The request that creates an entry has these of its fields.
json writable_fields(const json& entry) {
  auto out = json::object();
  for (auto* name : {"name", "description", "type", "config", "devices", "ingress", "egress", "addresses", "entries",
                     "listen_address", "ports", "backends", "target_project", "target_network", "target", "restricted",
                     "projects", "permissions", "groups"})
    if (entry.contains(name) && !entry[name].is_null()) out[name] = entry[name];
  return out;
}

std::string certificate_body(const std::string& pem) {
  std::string out;
  for (auto line : split(pem, '\n'))
    if (!line.starts_with("-----")) out += trimmed(line);
  return out;
}

class server_switch {
public:
  explicit server_switch(takeover_journal& journal)
      : journal_{journal}, all_{journal.inventory}, daemon_{journal.daemon()} {}

  outcome<void> run() {
    TRY(remember_own_server());
    TRY(journal_.enter(takeover_phase::preparing));
    announce_step("Taking over projects and images");
    TRY(take_projects_and_images());
    TRY(stop_as_reviewed());
    announce_step("Taking over storage pools");
    for (auto& pool : all_["pools"]) TRY(adopt("pool", "storage pool", pool));
    announce_step("Taking over networks");
    TRY(take_networks());
    announce_step("Taking over volumes, profiles and instances");
    TRY(for_all(all_["volumes"], [&](const json& each) { return adopt("volume", "storage volume", each); }));
    TRY(take_profiles());
    TRY(for_all(all_["instances"], [&](const json& each) { return adopt("instance", "instance", each); }));
    TRY(record_identities(journal_));
    announce_step("Taking over clients and addresses");
    TRY(take_access());
    return journal_.enter(takeover_phase::starting);
  }

private:
  outcome<void> remember_own_server() {
    auto& own = journal_.own_server;
    own["config"] = TRY(daemon_.get("/1.0"))["config"];
    own["identity_files"] = TRY(read_identity_files(journal_.state_directory()));
    own["urls"] = json::array();
    for (auto* section : {"certificates", "identities", "groups", "provider_groups"})
      for (auto urls = TRY(daemon_.get(find_copied_kind(section)->path)); auto& url : urls) own["urls"].push_back(url);
    return {};
  }

  // Images may take long, and the old server has gone on meanwhile.
  outcome<void> review_again() {
    auto now = TRY(ask_daemon(daemon_, "review", TRY(read_inventory(journal_.old))));
    if (!now["obstacles"].empty()) return fail(fault::wrong_state, listed(now, "obstacles", "; "));
    all_ = std::move(now);
    journal_.running = json::array();
    for (auto& each : all_["instances"])
      if (text_of(each, "status") != "Stopped")
        journal_.running.push_back(
            {{"name", each["name"]}, {"project", each["project"]}, {"expanded_config", each["expanded_config"]}});
    return take_projects_and_images();
  }

  outcome<void> stop_as_reviewed() {
    auto& old = journal_.old;
    auto changes = TRY(change_watch::start(old));
    TRY(review_again());
    TRY(changes->require_no_change(false));
    TRY(journal_.enter(takeover_phase::switching));
    announce_step("Stopping " + old.title + " and its instances");
    TRY(old.stop());
    return changes->require_no_change(true);
  }

  outcome<void> adopt(const char* step, const char* noun, const json& entry) const {
    return concerning("take over", noun, entry, ask_daemon(daemon_, step, entry));
  }

  outcome<void> create(const char* section, const json& entry, const json& body) const {
    return concerning("create", find_copied_kind(section)->noun, entry,
                      daemon_.change("POST", in_project_of(entry, text_of(entry, "collection")), body));
  }

  outcome<void> create_all(std::initializer_list<const char*> sections) const {
    for (auto* section : sections)
      for (auto& entry : all_[section]) TRY(create(section, entry, writable_fields(entry)));
    return {};
  }

  outcome<void> replace(const char* noun, const json& entry, const std::string& collection) const {
    auto path = in_project_of(entry, collection + '/' + percent_encoded(text_of(entry, "name")));
    return concerning("configure", noun, entry, daemon_.change("PUT", path, writable_fields(entry)));
  }

  // A project's limits and restrictions come last, because they name networks and pools.
  outcome<void> take_projects_and_images() {
    for (auto& project : all_["projects"]) {
      json features = json::object();
      for (auto* key : {"features.images", "features.profiles", "features.storage.volumes", "features.storage.buckets",
                        "features.networks", "features.networks.zones"})
        features[key] = project["config"].value(key, "false");
      if (!daemon_.get("/1.0/projects/" + percent_encoded(text_of(project, "name"))))
        TRY(concerning("create", "project", project,
                       daemon_.change("POST", "/1.0/projects", {{"name", project["name"]}, {"config", features}})));
    }
    for (auto& image : all_["images"]) TRY(adopt("image", "image", image));
    return {};
  }

  // The rules of an ACL may name other ACLs and peers, and a network names its ACLs.
  outcome<void> take_networks() {
    TRY(set_server_keys(false));
    TRY(copy_leases(all_, journal_.old.directory, journal_.state_directory()));
    TRY(create_all({"zones", "records", "address_sets"}));
    for (auto& acl : all_["acls"]) TRY(create("acls", acl, {{"name", acl["name"]}}));
    for (bool is_logical : {false, true})
      for (auto& network : all_["networks"])
        if ((network["type"] == "ovn") == is_logical) TRY(create("networks", network, writable_fields(network)));
    TRY(create_all({"peers", "forwards", "load_balancers"}));
    for (auto& acl : all_["acls"]) TRY(replace("network ACL", acl, acl["collection"]));
    return {};
  }

  outcome<void> take_profiles() {
    for (auto& profile : all_["profiles"])
      TRY(profile["name"] == "default" ? replace("profile", profile, profile["collection"])
                                       : create("profiles", profile, writable_fields(profile)));
    for (auto& image : all_["images"])
      if (image["profiles"].is_array() && image["profiles"] != json::array({"default"}))
        TRY(concerning("configure", "image", image,
                       daemon_.change("PATCH", in_project_of(image, "/1.0/images/" + text_of(image, "fingerprint")),
                                      {{"profiles", image["profiles"]}})));
    return create_all({"aliases"});
  }

  outcome<void> set_server_keys(bool addresses) const {
    auto config = json::object();
    for (auto& [key, value] : all_["server"]["config"].items())
      if (key.ends_with("_address") == addresses) config[key] = value;
    auto done = daemon_.change("PATCH", "/1.0", {{"config", config}});
    return done ? outcome<void>{} : fail(done.error().code, "Cannot configure the server: " + done.error().message);
  }

  // No client gets in before the projects have their restrictions.
  outcome<void> take_access() {
    for (auto& project : all_["projects"]) TRY(replace("project", project, "/1.0/projects"));
    TRY(present_as(journal_, TRY(read_identity_files(journal_.old.directory)), true));
    for (auto& certificate : all_["certificates"]) {
      auto body = writable_fields(certificate);
      body["certificate"] = certificate_body(certificate["certificate"]);
      if (!daemon_.get("/1.0/certificates/" + text_of(certificate, "fingerprint")))
        TRY(create("certificates", certificate, body));
    }
    TRY(create_all({"groups", "provider_groups"}));
    for (auto& identity : all_["identities"])
      TRY(concerning("create", "identity", identity,
                     daemon_.change("POST", "/1.0/auth/identities/tls",
                                    {{"name", identity["name"]},
                                     {"groups", identity["groups"]},
                                     {"certificate", certificate_body(text_of(identity, "tls_certificate"))}})));
    return set_server_keys(true);
  }

  takeover_journal& journal_;
  json& all_;
  const server daemon_;
};

} // namespace

outcome<json> review_old_server(const server& daemon, const old_server& old) {
  auto inventory = TRY(read_inventory(old));
  TRY(note_own_resources(daemon, inventory["obstacles"]));
  return ask_daemon(daemon, "review", inventory);
}

outcome<void> switch_to_troupe(takeover_journal& journal) { return server_switch{journal}.run(); }

} // namespace troupe

#include "cli/init/questions.hpp"

#include "cli/init/storage_questions.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

std::string check_bridge_name(const std::string& name) {
  if (name.size() < 2 || name.size() > 15) return "an interface name has 2 to 15 characters";
  return check_name(name);
}

std::string check_address(const std::string& text) {
  if (text == "auto" || text == "none") return "";
  return text.find('/') != std::string::npos ? "" : "an address needs its prefix length, as in 10.1.2.1/24";
}

/// The default in a cluster is a fan, which has no IPv6.
outcome<bridge_wish> ask_bridge(questions& ask, const surroundings& found, bool clustered) {
  bridge_wish bridge;
  auto name = TRY(ask.text("What should the new bridge be called?", found.free_bridge_name, check_bridge_name));
  bridge.name = name;
  struct family {
    const char* title;
    std::string* address;
    bool* nat;
  };
  for (auto& [title, address, nat] :
       {family{"IPv4", &bridge.ipv4, &bridge.ipv4_nat}, family{"IPv6", &bridge.ipv6, &bridge.ipv6_nat}}) {
    bool offers_fan = clustered && address == &bridge.ipv4;
    auto typed = TRY(ask.text(std::string{"What "} + title + " address should be used? (" +
                                  (offers_fan ? "\"fan\" for an overlay across all members, " : "") +
                                  "CIDR subnet notation, \"auto\" or \"none\")",
                              offers_fan             ? "fan"
                              : bridge.ipv4 == "fan" ? "none"
                                                     : "auto",
                              [&](const std::string& text) {
                                if (bridge.ipv4 == "fan") return std::string{text == "none" ? "" : "a fan has no IPv6"};
                                return offers_fan && text == "fan" ? std::string{} : check_address(text);
                              }));
    *address = typed;
    if (typed.find('/') == std::string::npos) continue;
    auto masked = TRY(ask.yes_no(std::string{"Would you like to NAT "} + title + " traffic on your bridge?", true));
    *nat = masked;
  }
  return bridge;
}

std::string check_port(const std::string& text) {
  bool digits = !text.empty() && text.size() <= 5 &&
                std::all_of(text.begin(), text.end(), [](unsigned char c) { return std::isdigit(c); });
  return digits && std::stoi(text) > 0 && std::stoi(text) < 65536 ? "" : "this is not a port";
}

/// The server's configuration for clients on other machines; empty: none.
outcome<json> ask_network_access(questions& ask) {
  auto any = [](const std::string&) { return std::string{}; };
  auto wanted = TRY(ask.yes_no("Would you like the server to be available over the network?", false));
  json config = json::object();
  if (!wanted) return config;
  auto address = TRY(ask.text("Address to bind to (not including port)", "all", any));
  auto port = TRY(ask.text("Port to bind to", "8443", check_port));
  auto password = TRY(ask.text("Trust password for new clients (empty: none, they need tokens)", "", any));
  config["core.https_address"] = listen_address(address, port);
  if (!password.empty()) config["core.trust_password"] = password;
  return config;
}

} // namespace

std::string check_name(const std::string& name) {
  bool fine =
      !name.empty() && name.size() <= 63 && name.find_first_of("/ \t\\:*?\"'") == std::string::npos && name[0] != '-';
  return fine ? "" : "this is not a valid name";
}

std::string listen_address(const std::string& address, const std::string& port) {
  bool v6 = address.find(':') != std::string::npos && !address.starts_with('[');
  auto host = address == "all" ? std::string{} : v6 ? '[' + address + ']' : address;
  return host + ':' + port;
}

outcome<json> ask_setup(questions& ask, const server& daemon, const surroundings& found, const std::string& dir,
                        json setup) {
  auto pool = found.pool, bridge = found.bridge;
  auto new_pool = TRY(ask.yes_no("Do you want to configure a new storage pool?", found.pool.empty()));
  if (new_pool) {
    auto wish = TRY(ask_pool(ask, daemon, found, dir));
    pool = wish.name;
    setup["storage_pools"] = json::array({pool_entry(wish)});
  }
  auto new_bridge = TRY(ask.yes_no("Would you like to create a new local network bridge?", found.bridge.empty()));
  if (new_bridge) {
    auto chosen = TRY(ask_bridge(ask, found, setup.contains("cluster")));
    bridge = chosen.name;
    setup["networks"] = json::array({network_entry(chosen)});
  }
  setup["profiles"] = json::array({profile_entry(found, pool, bridge)});
  if (setup.contains("cluster")) return setup; // a member is on the network anyway
  auto config = TRY(ask_network_access(ask));
  if (!config.empty()) setup["config"] = config;
  return setup;
}

} // namespace troupe

#pragma once

#include "cli/http/server.hpp"
#include "cli/web/address.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

/// A waiting server that has shown that it knows the passphrase.
struct candidate {
  std::string id, name;
  host_and_port place;
};

/// Asks who waits at a place.
outcome<candidate> greet_candidate(const host_and_port& place, const std::string& passphrase, const interrupt& stop);

/// Has `daemon` make a token, hands it over and waits until the server has joined. `settings`: further fields of its
/// request to join.
outcome<void> admit_candidate(const server& daemon, const candidate& picked, const std::string& passphrase,
                              const interrupt& stop, const nlohmann::json& settings = nlohmann::json::object());

/// {inventory, address}: what the server has for a cloud, and its address as a member.
outcome<nlohmann::json> inspect_candidate(const candidate& picked, const std::vector<std::string>& disks,
                                          const std::string& passphrase, const interrupt& stop);

/// Those that a line names: "1 3", "m2, m4" or "all".
outcome<std::vector<candidate>> pick_candidates(const std::vector<candidate>& all, std::string line);

} // namespace troupe

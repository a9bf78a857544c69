#pragma once

#include "cli/http/server.hpp"
#include "cli/web/address.hpp"

namespace troupe {

/// A waiting server that has shown that it knows the passphrase.
struct candidate {
  std::string id, name;
  host_and_port place;
};

/// Asks who waits at a place.
outcome<candidate> greet_candidate(const host_and_port& place, const std::string& passphrase, const interrupt& stop);

/// Has `daemon` make a token, hands it over and waits until the server has joined.
outcome<void> admit_candidate(const server& daemon, const candidate& picked, const std::string& passphrase,
                              const interrupt& stop);

/// Those that a line names: "1 3", "m2, m4" or "all".
outcome<std::vector<candidate>> pick_candidates(const std::vector<candidate>& all, std::string line);

} // namespace troupe

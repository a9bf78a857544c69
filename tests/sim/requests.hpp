#pragma once

#include "tests/sim/client.hpp"

namespace troupe::sim {

/// What an operator has asked for, and has been told.
struct request_record {
  enum class result : uint8_t { unknown, succeeded, refused };

  uint32_t uid; // unique, so that events name their request
  std::string verb;
  std::string event = {}; // the action of the event that it causes exactly once; empty: it has none of its own
  host* entry = &any_running_host();
  rest_call request = {};         // without a method, there was nothing to ask for
  bool stays_with_member = false; // a repeat reaches the same member, whatever has changed
  std::string must_run = {};      // the instance that runs from its success on
  result told = result::unknown;
  std::string answer = {};

  std::string user() const { return std::to_string(uid); }
};

/// One kind of request.
struct action {
  const char* verb;
  int weight;
  void (*build)(request_record&); // from what `entry` knows
  const char* event = "";
};
/// Those that the scenario allows. The first two create and start an instance.
std::vector<action> possible_actions();

} // namespace troupe::sim

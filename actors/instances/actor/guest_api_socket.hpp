#pragma once

#include "actors/records/instance_records.hpp"

namespace troupe {

class instance;

/// The socket of an instance's guest API (guest.hpp). All functions run on a fiber.
class guest_api_socket {
public:
  explicit guest_api_socket(instance& owner) : me_{owner} {}

  /// Opens the socket, and returns its directory.
  outcome<std::string> open(const spec_record& spec);
  /// Before a start. Empty: the API is disabled, or cannot be opened, which only raises a warning.
  std::string open_if_enabled(const spec_record& spec);
  /// After an exit, and before the next start.
  void close();

  /// The guest says whether it is ready. This returns when that is on disk, which limits the rate of such requests.
  outcome<void> set_ready(bool is_ready);

private:
  instance& me_;
  uint64_t opened_id_ = 0; // 0: this actor has not opened it
  bool is_storing_ready_ = false;
};

} // namespace troupe

#pragma once

#include "actors/instances/instance.hpp"
#include "actors/messaging/usage_counter.hpp"

namespace troupe {

class instance;

/// Gives clients access to the files of an instance. The holder of a result counts as a user of the files until its
/// last copy is destroyed. All functions that return an outcome run on a fiber.
class instance_files {
public:
  explicit instance_files(instance& owner) : me_{owner} {}

  outcome<file_root_ptr> locate();
  /// The result also holds a write pin.
  outcome<file_root_ptr> locate_for_writing();

  /// Before a move, because what is written now would stay in the former volume. Refuses new clients, waits for the
  /// uploads, and ends the SFTP sessions.
  outcome<void> close();
  void reopen() { is_closed_ = false; }

private:
  outcome<void> check_is_open() const;
  outcome<file_root_ptr> locate_with(std::shared_ptr<void> pins);

  instance& me_;
  usage_counter users_;
  bool is_closed_ = false;
};

} // namespace troupe

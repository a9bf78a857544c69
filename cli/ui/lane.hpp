#pragma once

#include "cli/http/connection.hpp"
#include "cli/ui/message_scanner.hpp"

#include <memory>
#include <string>

namespace troupe {

/// One direction of a relayed connection. It reads only when all before has been written, so that it holds a fixed
/// amount however large a body is. No call blocks.
class lane {
public:
  /// What comes next is such a message, and nothing behind it is passed on.
  void expect(message_scanner::kind what) { message_ = message_scanner::of(what); }
  /// All that comes from now on is passed on: it is a websocket's.
  void open_up() { message_.reset(); }
  const message_scanner& message() const { return *message_; }

  /// Reads what is there of the head. False: more has to come. `pass` sends it first, or what replaces it.
  outcome<bool> read_head(connection& from);
  void replace_head(std::string head) { cleared_ = std::move(head); }

  /// Moves a piece. False: that takes `wants_input` or `wants_room` to be met first, or it is over.
  bool pass(connection& from, connection& to);
  bool wants_room() const { return !broken_ && !cleared_.empty(); }
  bool wants_input() const { return !broken_ && cleared_.empty() && !is_done(); }

  bool holds_input() const { return !unjudged_.empty(); }
  /// The whole message has been written.
  bool is_done() const { return message_ && message_->is_done() && cleared_.empty(); }
  /// The sender has ended or sent nonsense, or the receiver takes nothing.
  bool is_broken() const { return broken_; }
  bool has_lost_sender() const { return lost_sender_; }

private:
  bool receive(connection& from);
  bool send(connection& to);
  outcome<size_t> clear();

  std::unique_ptr<message_scanner> message_;
  std::string unjudged_; // read; may belong to the next message
  std::string cleared_;  // to be written
  bool broken_ = false, lost_sender_ = false;
};

} // namespace troupe

#pragma once

#include "actors/messaging/services.hpp"

#include <chrono>
#include <vector>

namespace troupe {

// Pins keep the source of a transfer unchanged while it is read. They are locks on names, held in memory: a restart of
// the daemon ends every transfer, and so needs none. Requests are granted in the order of their arrival.

/// `read` excludes `remove`, and `freeze` excludes `write`. All other pairs can be held at the same time.
enum class pin_kind : uint8_t {
  read,   // the volume must keep existing under its name
  remove, // the volume is deleted, replaced or renamed
  freeze, // the content of the volume must not change
  write,  // the content changes: a file is pushed, or an instance starts
};

struct pin {
  std::string key; // from the functions below, or the entity of an operation: that stands for all of its volumes
  pin_kind kind = pin_kind::read;
  size_t last_step = SIZE_MAX; // of a saga: the pin is not needed after this step
};

/// The root volume of the instance with this key, in whichever pool it is.
std::string instance_pin(std::string_view key);
/// A volume as steps name it.
std::string volume_pin(std::string_view pool, std::string_view volume);

inline constexpr std::chrono::seconds pin_patience{10};

struct pin_request {
  std::vector<pin> pins;
  std::string purpose;                               // shown to the clients that are refused: "Backing up instance"
  std::chrono::milliseconds patience = pin_patience; // how long it waits for conflicting pins
  bool refuses_removals = false;                     // a conflicting `remove` is refused without waiting
};

/// Pins that were granted together. They are released at the latest with the object. Thread-safe.
class held_pins {
public:
  virtual ~held_pins() = default;
  virtual void release_if(const std::function<bool(const pin&)>& which) = 0;
  void release(pin_kind kind);
  void release();
};
using pins_ptr = std::shared_ptr<held_pins>;

/// Calls `then` in the actor, which must handle `resume`; at once if nothing conflicts. fault::busy: a conflicting pin
/// was not released in time.
void take_pins(caf::event_based_actor* self, const services& with, pin_request request,
               std::function<void(outcome<pins_ptr>)> then);
/// The same for a thread that may block.
outcome<pins_ptr> take_pins_and_wait(const services& with, pin_request request);
/// For work that was committed before a restart and cannot be refused. Later requests conflict with it as usual.
pins_ptr force_pins(const services& with, pin_request request);

/// To the operations actor: keeps the pins for that long. No answer.
struct keep_pins {
  pins_ptr pins;
  std::chrono::milliseconds time;
};

} // namespace troupe

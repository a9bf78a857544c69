#pragma once

#include "actors/messaging/letter.hpp"
#include "messages/actors.capnp.h"

#include <atomic>
#include <functional>
#include <mutex>
#include <vector>

namespace troupe {

struct traced_message {
  std::string from = {}, from_entity = {}, to, to_entity;
  schema::TracedMessage::Kind kind = {};
  letter content = {};
  std::string error = {};
  std::chrono::nanoseconds wait = {}, handling = {};
};

/// Hands the messages between actors to readers. Without a reader it costs one atomic load per message. Any thread.
class message_trace {
public:
  using messages = std::vector<message<schema::TracedMessage>>;

  class reader {
  public:
    /// Calls `then` once, as soon as there are messages, on any thread. It must not block.
    void next(std::function<void(messages)> then);

  private:
    friend message_trace;
    void add(const traced_message& seen, const std::string& body);

    std::string resource_;
    std::mutex lock_;
    messages queue_;
    uint64_t dropped_ = 0;
    std::function<void(messages)> waiting_;
  };

  /// The messages from and to the resource's actor and its operations; of an empty resource, all. The trace runs until
  /// the reader is destroyed.
  std::shared_ptr<reader> open(std::string resource);
  bool is_on() const { return on_.load(std::memory_order_relaxed); }
  void add(const traced_message& seen);

private:
  std::mutex lock_;
  std::vector<std::weak_ptr<reader>> readers_;
  std::atomic<bool> on_ = false;
};

/// A message as JSON. Texts are replaced by "***", except in fields that are known to hold only names.
std::string redacted_json(const typed_bytes& content);

} // namespace troupe

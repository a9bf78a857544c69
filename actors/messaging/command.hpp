#pragma once

#include "messages/config_map.hpp"
#include "messages/envelope.hpp"
#include "messages/mailbox.capnp.h"

#include <concepts>

namespace troupe {

/// An envelope that the daemon has built itself, so its fields can be read directly: `request->getName()`. A derived
/// type adds a constructor, and as members whatever travels beside the message, such as descriptors.
template <class Schema, class Reply = void>
struct command : envelope<Schema, Reply> {
  using reader = typename Schema::Reader;

  /// `fill` receives the root builder.
  template <std::invocable<typename Schema::Builder> Fill>
  explicit command(Fill fill, std::shared_ptr<const header> head = internal_header(), size_t words = 128)
      : envelope<Schema, Reply>{in_one_segment(fill, words), std::move(head)} {}
  explicit command(std::shared_ptr<const header> head = internal_header()) : command{[](auto) {}, std::move(head)} {}

  /// Valid as long as this command or a copy of it exists.
  reader operator*() const {
    return capnp::readMessageUnchecked<Schema>(reinterpret_cast<const capnp::word*>(this->body.bytes().data()) + 1);
  }
  struct arrow {
    reader root;
    const reader* operator->() const { return &root; }
  };
  arrow operator->() const { return {**this}; }

private:
  // An unchecked reader cannot follow pointers between segments.
  template <class Fill>
  static message<Schema> in_one_segment(Fill& fill, size_t words) {
    capnp::MallocMessageBuilder first{static_cast<unsigned>(words)};
    auto root = first.initRoot<Schema>();
    fill(root);
    if (first.getSegmentsForOutput().size() == 1) return message<Schema>::of(first);
    capnp::MallocMessageBuilder whole{static_cast<unsigned>(root.totalSize().wordCount + 1)};
    whole.setRoot(root.asReader());
    return message<Schema>::of(whole);
  }
};

/// A reply that is nothing but a handle, such as a mounted volume. The handle travels beside the envelope.
template <class T>
struct handle_reply : command<mail::Handle> {
  std::shared_ptr<T> handle;

  handle_reply(std::shared_ptr<T> given) : handle{std::move(given)} {}
  operator std::shared_ptr<T>() const { return handle; }
};

/// The length of a list, as Cap'n Proto's builders take it.
unsigned count(const auto& items) { return static_cast<unsigned>(items.size()); }

} // namespace troupe

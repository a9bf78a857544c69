#pragma once

#include <capnp/message.h>
#include <capnp/serialize.h>
#include <cstring>
#include <memory>
#include <span>
#include <string>

namespace troupe {

/// Reads the fields of a message as those of a struct: `record.view()->getName()`. It keeps the message alive. Readers
/// of nested structs and lists are valid only as long as the view.
template <class Schema>
class message_view {
public:
  explicit message_view(std::shared_ptr<const kj::Array<capnp::word>> words)
      : words_{std::move(words)}, reader_{*words_, {.traversalLimitInWords = 64 << 20}},
        root_{reader_.getRoot<Schema>()} {}

  const typename Schema::Reader* operator->() const { return &root_; }
  typename Schema::Reader operator*() const { return root_; }

private:
  std::shared_ptr<const kj::Array<capnp::word>> words_;
  capnp::FlatArrayMessageReader reader_;
  typename Schema::Reader root_;
};

/// One immutable Cap'n Proto message: a shared flat word array, typed by its root struct. Copies share the
/// words; the same bytes lie in a mailbox, in LMDB and on a wire. Thread-safe as any immutable value.
template <class Schema>
class message {
public:
  using words = kj::Array<capnp::word>;

  /// An empty message, so that `read` never meets null.
  message() : message{make([](auto) {})} {}

  /// `fill` receives the root builder.
  template <class Fill>
  static message make(Fill&& fill) {
    capnp::MallocMessageBuilder builder;
    fill(builder.initRoot<Schema>());
    return message{capnp::messageToFlatArray(builder)};
  }

  static message of(capnp::MessageBuilder& builder) { return message{capnp::messageToFlatArray(builder)}; }

  /// Copies stored or received bytes (any alignment). The content is checked lazily: reading a malformed field
  /// throws kj::Exception, so decode foreign bytes once, inside a `try`.
  static message from_bytes(std::string_view bytes) {
    auto copy = kj::heapArray<capnp::word>(bytes.size() / sizeof(capnp::word));
    std::memcpy(copy.begin(), bytes.data(), copy.size() * sizeof(capnp::word));
    return message{kj::mv(copy)};
  }

  /// Without a copy. `flat` can be an alias that keeps a block of many messages alive.
  explicit message(std::shared_ptr<const words> flat) : words_{std::move(flat)} {}

  /// The reader lives for this call only: a shared one would use up its traversal budget, and race.
  template <class Use>
  auto read(Use&& use) const {
    capnp::ReaderOptions options;
    options.traversalLimitInWords = 64 << 20;
    capnp::FlatArrayMessageReader reader{*words_, options};
    return use(reader.getRoot<Schema>());
  }

  message_view<Schema> view() const { return message_view<Schema>{words_}; }

  std::string_view bytes() const {
    auto chars = words_->asChars();
    return {chars.begin(), chars.size()};
  }

private:
  explicit message(words w) : words_{std::make_shared<words>(kj::mv(w))} {}

  std::shared_ptr<const words> words_;
};

} // namespace troupe

#pragma once

#include "messages/message.hpp"

namespace troupe {

/// A struct as a message of its own, which may outlive the reader.
template <class Schema>
message<Schema> copy_of(typename Schema::Reader from) {
  capnp::MallocMessageBuilder builder;
  builder.setRoot(from);
  return message<Schema>::of(builder);
}

} // namespace troupe

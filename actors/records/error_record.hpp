#pragma once

#include "messages/error.capnp.h"
#include "messages/error.hpp"
#include "messages/message.hpp"

namespace troupe {

inline error error_of(schema::Error::Reader stored) {
  return {static_cast<fault>(stored.getCode()), stored.getMessage(), stored.getEntity()};
}

/// The inverse of `to_string`. A name that this release does not know gives `otherwise`.
inline fault fault_named(std::string_view name, fault otherwise) {
  for (auto code = fault::invalid; code <= fault::unavailable; code = fault(static_cast<uint16_t>(code) + 1))
    if (to_string(code) == name) return code;
  return otherwise;
}

inline void fill(schema::Error::Builder into, const error& why) {
  into.setCode(static_cast<uint16_t>(why.code));
  into.setMessage(why.message);
  into.setEntity(why.entity);
}

} // namespace troupe

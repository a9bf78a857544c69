#pragma once

#include "messages/error.capnp.h"
#include "messages/error.hpp"
#include "messages/message.hpp"

namespace troupe {

inline error error_of(schema::Error::Reader stored) {
  return {static_cast<fault>(stored.getCode()), stored.getMessage(), stored.getEntity()};
}

inline void fill(schema::Error::Builder into, const error& why) {
  into.setCode(static_cast<uint16_t>(why.code));
  into.setMessage(why.message);
  into.setEntity(why.entity);
}

} // namespace troupe

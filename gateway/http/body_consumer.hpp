#pragma once

#include "gateway/http/http_server.hpp"

namespace troupe {

/// An observer that may store the body itself.
class body_consumer : public body_observer {
public:
  /// If so, what `take` gets is not written to the request's file.
  virtual bool stores_body() const = 0;
};

} // namespace troupe

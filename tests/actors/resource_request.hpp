#pragma once

#include "actors/resources/resources.hpp"

namespace troupe {

template <class Body>
change_resource resource_request(std::string_view type, change_verb verb, const std::vector<std::string>& names,
                                 const message<Body>& body, std::shared_ptr<const header> head = internal_header()) {
  return body.read([&](auto fields) {
    return change_resource{head, *find_resource_kind(type), verb, {.names = names, .body = capnp::toDynamic(fields)}};
  });
}

} // namespace troupe

#pragma once

#include "actors/messaging/command.hpp"
#include "actors/operations/operations.hpp"
#include "messages/resource_kinds.hpp"

#include <capnp/dynamic.h>

namespace troupe {

using change_verb = mail::ChangeResource::Verb;

/// To the `resources` actor. The header's project is the one that stores the resource.
struct change_resource : command<mail::ChangeResource, operation_record> {
  struct fields {
    std::vector<std::string> names = {};
    std::optional<capnp::DynamicStruct::Reader> body = {}; // of any schema: the fields are matched by name
    std::string etag = {}, new_name = {};
    std::optional<std::vector<std::string>> given = {};
    bool of_member = false, recovers = false;
  };
  change_resource(std::shared_ptr<const header> by, const resource_kind& kind, change_verb verb, const fields& what);
};

/// For a creation, `names` has those of the ancestors.
template <class Body>
change_resource resource_request(std::string_view type, change_verb verb, const std::vector<std::string>& names,
                                 const message<Body>& body, std::shared_ptr<const header> head = internal_header()) {
  return body.read([&](auto fields) {
    return change_resource{head, *find_resource_kind(type), verb, {.names = names, .body = capnp::toDynamic(fields)}};
  });
}

/// Validates the request on one read view and turns it into a saga. Blocks if the kind's hooks do.
outcome<std::shared_ptr<saga>> plan_resource(const services& with, const change_resource& request);

/// The top-level actor that plans the changes of all resource kinds.
caf::behavior resources(caf::event_based_actor* self, services& with);

} // namespace troupe

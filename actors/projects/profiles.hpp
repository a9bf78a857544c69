#pragma once

#include "actors/operations/operations.hpp"
#include "actors/operations/saga.hpp"
#include "actors/records/records.hpp"

namespace troupe {

struct change_profile { // -> operation_record
  enum class verb : uint8_t { create, update, patch, rename, remove };
  verb what = verb::create;
  std::shared_ptr<const header> head;
  std::string name, new_name, etag;
  message<schema::ProfilePut> body;
};

/// The PROFILES actor: the records of profiles. A change reaches running instances as a change of their own config
/// does.
caf::behavior profiles(caf::event_based_actor* self, services& with);

} // namespace troupe

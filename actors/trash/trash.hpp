#pragma once

#include "actors/operations/operations.hpp"
#include "actors/storage/trash_plans.hpp"

namespace troupe {

struct delete_from_trash {
  using reply_type = operation_record;
  std::shared_ptr<const header> head;
  std::string id;
};

/// The TRASH actor. It serves delete_from_trash and restore_from_trash for the entries of this server.
caf::behavior trash_actor(caf::event_based_actor* self, services& with);

inline restore_from_trash restore_request(const std::string& id, schema::TrashRestorePost::Reader post,
                                          std::shared_ptr<const header> head) {
  auto body = message<schema::TrashRestore>::make([&](schema::TrashRestore::Builder out) {
    out.setId(id);
    out.setPost(post);
  });
  return {body, std::move(head)};
}

} // namespace troupe

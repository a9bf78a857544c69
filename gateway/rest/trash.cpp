#include "gateway/rest/trash.hpp"

#include "actors/trash/trash.hpp"
#include "actors/trash/trash_access.hpp"
#include "gateway/views/json_lists.hpp"

namespace troupe {

void get_trash(const rest_request& from) {
  reply_from_blocking_thread(from, [from]() -> outcome<std::string> {
    json_list list;
    auto entries = shown_trash(from.with().db.read(), from.head->who,
                               is_true(from.http->parameter("all-projects")) ? "" : from.project);
    for (const auto& one : entries) {
      if (from.recursion() > 0)
        list.next() += to_json(one);
      else
        list.url(trash_path(""), one.read([](auto e) { return text(e.getId()); }));
    }
    return std::move(list).take();
  });
}

void get_trash_entry(const rest_request& from) {
  auto records = from.with().db.read();
  auto entry = trash_entry_for(records, from.head->who, from.parameter(0), "view");
  entry ? reply_sync(from, to_json(shown_trash_entry(records, *entry))) : reply_error(from, entry.error());
}

void delete_trash_entry(const rest_request& from) {
  ask_async(from, role::trash, delete_from_trash{from.head, from.parameter(0)});
}

void post_trash_restore(const rest_request& from) {
  auto post = body_of<schema::TrashRestorePost>(from);
  if (!post) return reply_error(from, post.error());
  ask_async(from, role::trash,
            post->read([&](auto body) { return restore_request(from.parameter(0), body, from.head); }));
}

} // namespace troupe

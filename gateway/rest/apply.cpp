#include "gateway/rest/apply.hpp"

#include "actors/operations/operation_view.hpp"
#include "gateway/apply/apply.hpp"
#include "gateway/views/json_lists.hpp"

namespace troupe {
namespace {

void reply_with_preview(const rest_request& from, const outcome<previewed_changes>& preview) {
  if (!preview) return reply_plan(from, tl::unexpected{preview.error()});
  auto out = to_json(plan_of(shown_operation(from.head->who, preview->forecast)));
  out.pop_back();
  preview->plan.read([&](schema::ChangePlan::Reader plan) { write_json_fields(out, plan); });
  reply_sync(from, out + '}');
}

void serve_changes(const rest_request& from, const change_source& source) {
  if (!from.head->plan) return ask_async(from, role::apply, begin_changes{source});
  ask<previewed_changes>(
      from, role::apply, [from](const outcome<previewed_changes>& preview) { reply_with_preview(from, preview); },
      preview_changes{source});
}

} // namespace

void post_apply(const rest_request& from) {
  auto post = body_of<schema::ApplyPost>(from);
  post ? serve_changes(from, {from.head, *post}) : reply_error(from, post.error());
}

void get_apply_export(const rest_request& from) {
  ask<std::string>(
      from, role::apply,
      [from](const outcome<std::string>& found) {
        found ? reply_sync(from, *found) : reply_error(from, found.error());
      },
      export_resources{from.head, is_true(from.http->parameter("all-projects")),
                       is_true(from.http->parameter("targets"))});
}

void post_revert(const rest_request& from) {
  auto post = body_of<schema::RevertPost>(from);
  if (!post) return reply_error(from, post.error());
  serve_changes(from, {from.head, {}, from.parameter(0), post->read([](auto p) { return p.getForce(); })});
}

void get_documents(const rest_request& from) {
  auto reply = [from](const outcome<show_documents::reply_type>& found) {
    if (!found) return reply_error(from, found.error());
    json_list list;
    for (const auto& one : *found) {
      if (from.recursion() > 0)
        list.next() += to_json(one);
      else
        list.url("/1.0/documents/", one.read([](auto it) { return text(it.getName()); }));
    }
    reply_sync(from, std::move(list).take());
  };
  ask<show_documents::reply_type>(from, role::apply, reply, show_documents{from.head});
}

void get_document(const rest_request& from) {
  auto reply = [from](const outcome<show_documents::reply_type>& found) {
    found ? reply_sync(from, to_json(found->front())) : reply_error(from, found.error());
  };
  ask<show_documents::reply_type>(from, role::apply, reply, show_documents{from.head, from.parameter(0)});
}

void post_document_release(const rest_request& from) {
  auto post = body_of<schema::DocumentReleasePost>(from);
  if (!post) return reply_error(from, post.error());
  serve_changes(from, {.head = from.head, .name = from.parameter(0), .released = post->read([](auto p) {
                         return to_vector(p.getResources());
                       })});
}

void post_document_revert(const rest_request& from) {
  auto post = body_of<schema::RevertPost>(from);
  if (!post) return reply_error(from, post.error());
  serve_changes(
      from, {.head = from.head, .force = post->read([](auto p) { return p.getForce(); }), .name = from.parameter(0)});
}

void post_history_erase(const rest_request& from) {
  auto post = body_of<schema::HistoryErasePost>(from);
  if (!post) return reply_error(from, post.error());
  auto reply = [from](const outcome<erase_value::reply_type>& done) {
    done ? reply_sync(from, to_json(*done)) : reply_error(from, done.error());
  };
  ask<erase_value::reply_type>(
      from, role::apply, reply,
      erase_value{from.head, post->read([](auto p) { return text(p.getValue()); }), from.via == 0});
}

} // namespace troupe

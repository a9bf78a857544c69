#include "gateway/rest/apply.hpp"

#include "actors/operations/operation_view.hpp"
#include "gateway/apply/apply.hpp"

namespace troupe {
namespace {

void reply_with_preview(const rest_request& from, const outcome<previewed_changes>& preview) {
  if (!preview) return reply_plan(from, tl::unexpected{preview.error()});
  auto out = to_json(plan_of(preview->forecast));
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
      export_resources{from.head, is_true(from.http->parameter("all-projects"))});
}

void post_revert(const rest_request& from) {
  auto post = body_of<schema::RevertPost>(from);
  if (!post) return reply_error(from, post.error());
  serve_changes(from, {from.head, {}, from.parameter(0), post->read([](auto p) { return p.getForce(); })});
}

} // namespace troupe

#include "gateway/rest/image_seal.hpp"

#include "actors/images/images.hpp"
#include "actors/operations/operation_record.hpp"
#include "backends/image/image_files.hpp"
#include "gateway/rest/overviews.hpp"
#include "gateway/views/file_events.hpp"
#include "messages/json_text.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

// LXD's clients read the secret from an operation, which has nothing more to do.
begin_live token_operation(const rest_request& from, const std::string& fingerprint) {
  begin_live live;
  live.type = schema::Operation::Class::TOKEN;
  live.kind = "image.token";
  live.description = "Executing operation";
  live.entity = "image/" + fingerprint;
  live.resources = {{"images", {url_of_in("images", from.project, fingerprint)}}};
  live.head = from.head;
  return live;
}

// What the image shall have beside its files: the same fields as in the request.
std::string wishes_of(schema::ImagesPost::Reader post) {
  auto wishes = message<schema::ImagesPost>::make([&](schema::ImagesPost::Builder out) {
    out.setPublic(post.getPublic());
    out.setProperties(post.getProperties());
    out.setAliases(post.getAliases());
    out.setExpiresAt(post.getExpiresAt());
  });
  std::string out;
  wishes.read([&](auto w) { write_json(out, w); });
  return out;
}

} // namespace

void expect_image(const rest_request& from, const message<schema::ImagesPost>& post) {
  auto [fingerprint, wishes] = post.read([](schema::ImagesPost::Reader p) {
    return std::pair{text(p.getSource().getFingerprint()), wishes_of(p)};
  });
  if (!is_fingerprint(fingerprint))
    return reply_error(from, {fault::invalid, "A pushed image must be named by its full fingerprint"});
  auto live = token_operation(from, fingerprint);
  live.metadata = wishes;
  ask<operation_record>(
      from, role::operations,
      [from](const outcome<operation_record>& record) {
        if (!record) return reply_error(from, record.error());
        auto secret = make_push_secret(from.project, id_of(*record));
        reply_operation(from, *record, dump_json(nlohmann::json{{"secret", secret}}));
        troupe::post(from.with().find(role::operations), finish_live{id_of(*record), true});
      },
      live);
}

void post_image_secret(const rest_request& from) {
  auto fingerprint = full_fingerprint(from.with().db.read(), from.head->project, from.parameter(0));
  if (!fingerprint) return reply_error(from, fingerprint.error());
  ask<operation_record>(
      from, role::operations,
      [from, fingerprint = *fingerprint](const outcome<operation_record>& record) {
        if (!record) return reply_error(from, record.error());
        tell_image_event(from.with(), *from.head, fingerprint, "image-secret-created");
        auto secret = make_image_secret(from.project, fingerprint);
        reply_operation(from, *record, dump_json(nlohmann::json{{"secret", secret}}));
        post(from.with().find(role::operations), finish_live{id_of(*record), true});
      },
      token_operation(from, *fingerprint));
}

} // namespace troupe

#include "gateway/rest/instance_root.hpp"
#include "gateway/rest/request.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/views/file_events.hpp"
#include "gateway/views/json_lists.hpp"
#include "gateway/views/metadata_change.hpp"

namespace troupe {
namespace {

// What was opened is worked on in the same call: the answer's error is whatever fails first.
void with_volume(const rest_request& from, file_access access, std::function<outcome<void>(volume_metadata&)> work) {
  with_root(from, access, [from, work = std::move(work)](const located_root& root) {
    auto done = volume_metadata::open(root.root).and_then([&](volume_metadata&& volume) { return work(volume); });
    if (!done) reply_error(from, done.error());
  });
}

void emit_metadata_event(const rest_request& from, std::string_view action, const std::string& below,
                         const config_map& context = {}) {
  tell_instance_event(from.with(), *from.head, from.parameter(0), action, below, context);
}

void edit_metadata(const rest_request& from, std::optional<std::vector<std::string>> given) {
  auto wanted = body_of<schema::ImageMetadata>(from);
  if (!wanted) return reply_error(from, wanted.error());
  with_volume(from, file_access::write,
              [from, wanted = *wanted, given = std::move(given)](volume_metadata& volume) -> outcome<void> {
                if (auto done = change_metadata(volume, wanted, given, from.etag()); !done) return done;
                emit_metadata_event(from, "instance-metadata-updated", "/metadata");
                reply_sync(from, "{}");
                return {};
              });
}

std::string template_name(const rest_request& from) { return std::string{from.http->parameter("path")}; }

void send_template(const rest_request& from, std::string content) {
  http_response out;
  out.headers.emplace_back("Content-Type", "application/octet-stream");
  out.body.emplace_back(std::move(content));
  from.answer.send(std::move(out));
}

} // namespace

void get_metadata(const rest_request& from) {
  with_volume(from, file_access::read, [from](volume_metadata& volume) -> outcome<void> {
    auto now = volume.read();
    if (!now) return tl::unexpected{now.error()};
    emit_metadata_event(from, "instance-metadata-retrieved", "/metadata");
    reply_sync(from, to_json(*now), etag_of(now->bytes()));
    return {};
  });
}

void put_metadata(const rest_request& from) { edit_metadata(from, std::nullopt); }

void patch_metadata(const rest_request& from) {
  auto given = given_fields(from);
  if (!given) return reply_error(from, given.error());
  edit_metadata(from, *given);
}

void get_templates(const rest_request& from) {
  with_volume(from, file_access::read, [from, name = template_name(from)](volume_metadata& volume) -> outcome<void> {
    if (!name.empty()) {
      auto content = volume.read_template(name);
      if (!content) return tl::unexpected{content.error()};
      emit_metadata_event(from, "instance-metadata-template-retrieved", "/metadata/templates", {{"path", name}});
      return send_template(from, std::move(*content)), outcome<void>{};
    }
    auto names = volume.templates();
    if (!names) return tl::unexpected{names.error()};
    json_list list;
    for (auto& one : *names) write_json_string(list.next(), one);
    reply_sync(from, std::move(list).take());
    return {};
  });
}

void post_template(const rest_request& from) {
  with_volume(from, file_access::write, [from, name = template_name(from)](volume_metadata& volume) -> outcome<void> {
    if (auto done = volume.write_template(name, from.http->body); !done) return done;
    emit_metadata_event(from, "instance-metadata-template-created", "/metadata/templates", {{"path", name}});
    reply_sync(from, "{}");
    return {};
  });
}

void delete_template(const rest_request& from) {
  with_volume(from, file_access::write, [from, name = template_name(from)](volume_metadata& volume) -> outcome<void> {
    if (auto done = volume.remove_template(name); !done) return done;
    emit_metadata_event(from, "instance-metadata-template-deleted", "/metadata/templates", {{"path", name}});
    reply_sync(from, "{}");
    return {};
  });
}

} // namespace troupe

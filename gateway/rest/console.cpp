#include "actors/operations/operation_record.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/streams/console_streams.hpp"
#include "gateway/streams/display_streams.hpp"
#include "gateway/streams/exec_request.hpp"
#include "gateway/views/file_events.hpp"
#include "gateway/views/instance_logs.hpp"
#include "messages/json_text.hpp"
#include "runtime/base/uuid.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

outcome<void> check(const rest_request& from, std::string_view type) {
  return check_console(from.with().db.read(), from.head->project, from.parameter(0), type);
}

void emit_console_event(const rest_request& from, std::string_view action, const config_map& context = {}) {
  tell_instance_event(from.with(), *from.head, from.parameter(0), action, "", context);
}

void with_log(const rest_request& from, bool clear) {
  if (!from.with().db.read().get(table::instances, in_project(from.head->project, from.parameter(0))))
    return reply_error(from, {fault::not_found, "Instance not found"});
  bool taken = from.with().blocking.submit([from, clear] {
    auto text = instance_logs{from.with(), from.head->project, from.parameter(0)}.console(clear);
    if (!text) return reply_error(from, text.error());
    emit_console_event(from, clear ? "instance-console-reset" : "instance-console-retrieved");
    if (clear) return reply_sync(from, "{}");
    http_response out;
    out.headers.emplace_back("Content-Type", "application/octet-stream");
    out.body.emplace_back(std::move(*text));
    from.answer.send(std::move(out));
  });
  if (!taken) reply_error(from, {fault::busy, "The server is overloaded; try again"});
}

// `required`: the stream that must come; `make`: its streams, from the operation's id.
void open_streams(const rest_request& from, const std::string& type, const char* required,
                  std::function<std::shared_ptr<stream_set>(const std::string&)> make) {
  auto kind = type_of(from.with().db.read(), from.head->project, from.parameter(0));
  ask<operation_record>(
      from, role::operations,
      [from, type, required, make = std::move(make)](const outcome<operation_record>& record) {
        if (!record) return reply_error(from, record.error());
        auto id = id_of(*record);
        std::map<std::string, std::string> secrets{{"0", random_hex(32)}, {"control", random_hex(32)}};
        from.context.streams.open(id, from.head->who.username, secrets, {required}, make(id));
        emit_console_event(from, "instance-console", {{"type", type}});
        reply_operation(from, *record, dump_json(nlohmann::json{{"fds", secrets}}));
      },
      console_operation(from.head, kind, from.parameter(0)));
}

void send_screenshot(const rest_request& from) {
  if (auto good = check(from, "vga"); !good) return reply_error(from, good.error());
  bool taken = from.with().blocking.submit([from] {
    auto picture = from.with().machines.screenshot(instance_key(from.head->project, from.parameter(0)));
    if (!picture) return reply_error(from, picture.error());
    http_response out;
    out.headers.emplace_back("Content-Type", "image/png");
    out.body.emplace_back(std::move(*picture));
    from.answer.send(std::move(out));
  });
  if (!taken) reply_error(from, {fault::busy, "The server is overloaded; try again"});
}

/// Shown once for nobody, so that who asks hears at once why there is none; `then` comes on the loop.
void with_screen(const rest_request& from, const std::string& protocol, const std::function<void()>& then) {
  bool taken = from.with().blocking.submit([from, protocol, then] {
    auto screen = from.with().machines.display(instance_key(from.head->project, from.parameter(0)), protocol);
    if (!screen) return reply_error(from, screen.error());
    from.with().io.post(then);
  });
  if (!taken) reply_error(from, {fault::busy, "The server is overloaded; try again"});
}

} // namespace

void get_instance_console(const rest_request& from) {
  if (from.http->parameter("type") == "vga") return send_screenshot(from);
  with_log(from, false);
}
void delete_instance_console(const rest_request& from) { with_log(from, true); }

void post_console(const rest_request& from) {
  auto body = body_of<schema::InstanceConsole>(from);
  if (!body) return reply_error(from, body.error());
  auto [type, width, height] = body->read([](schema::InstanceConsole::Reader post) {
    return std::tuple{text(post.getType()), static_cast<uint16_t>(std::clamp(post.getWidth(), 0, 65535)),
                      static_cast<uint16_t>(std::clamp(post.getHeight(), 0, 65535))};
  });
  if (auto good = check(from, type); !good) return reply_error(from, good.error());
  console_place at{from.context, from.head, from.parameter(0)};
  if (type == "vga" || type == "vnc") { // "vnc" is ours: the same screen for those who speak that
    std::string protocol = type == "vnc" ? "vnc" : "spice";
    return with_screen(from, protocol, [from, at, type = type, protocol] {
      open_streams(from, type, "control", [at, protocol](const std::string& id) {
        return std::make_shared<display_streams>(at, id, protocol);
      });
    });
  }
  open_streams(from, "console", "0", [at, width = width, height = height](const std::string& id) {
    return std::make_shared<console_streams>(at, id, width, height);
  });
}

} // namespace troupe

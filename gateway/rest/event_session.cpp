#include "gateway/rest/event_session.hpp"

#include "actors/records/lifecycle_event.hpp"
#include "gateway/views/event_scope.hpp"
#include "messages/json.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

#include <array>
#include <mutex>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr uint16_t policy_violation = 1008, try_again = 1013;

/// The texts of the newest events, so that each is written once for however many sockets. Any thread.
class event_texts {
public:
  std::shared_ptr<const std::string> of(const delivery& what, bool cursor) {
    std::lock_guard guard{lock_};
    auto& place = slots_[what.at.seq % slots_.size()];
    if (place.event.bytes().data() != what.event.bytes().data()) place = {what.event};
    bool is_portable = cursor && !what.at.position.empty();
    if (is_portable && place.position != what.at.position) place.portable = nullptr, place.position = what.at.position;
    auto& text = is_portable ? place.portable : cursor ? place.with_cursor : place.plain;
    if (!text)
      text = what.event.read([&](schema::Event::Reader e) {
        return std::make_shared<const std::string>(event_json(e, cursor && e.getSeq() > 0 ? to_string(what.at) : ""));
      });
    return text;
  }

private:
  struct slot {
    message<schema::Event> event; // kept, so that its address stays its own
    std::shared_ptr<const std::string> plain = {}, with_cursor = {}, portable = {};
    std::string position = {}; // that of `portable`
  };
  std::mutex lock_;
  std::array<slot, 256> slots_;
};

event_texts& texts() {
  static event_texts all;
  return all;
}

std::string frame(std::string_view type) {
  std::string out = "{";
  write_json_name(out, "type");
  write_json_string(out, type);
  return out;
}

std::string with_cursor(std::string frame, const event_cursor& at) {
  write_json_name(frame, "cursor");
  write_json_string(frame, to_string(at));
  return frame + '}';
}

std::string row_frame(std::string_view type, schema::Event::Reader row) {
  auto out = frame(type);
  for (auto& [name, value] :
       {std::pair{"kind", row.getKind()}, std::pair{"project", row.getProject()}, std::pair{"name", row.getEntity()},
        std::pair{"url", row.getSource()}, std::pair{"resource_id", row.getResourceId()},
        std::pair{"parent_id", row.getParentId()}}) {
    write_json_name(out, name);
    write_json_string(out, {value.begin(), value.size()});
  }
  write_json_name(out, "resource_version");
  out += std::to_string(row.getResourceVersion());
  write_json_name(out, "metadata");
  return out.append(row.getMetadata().begin(), row.getMetadata().size()) + '}';
}

std::string with_attempt(std::string frame, const delivery& what) {
  return what.attempt == 0 ? frame : frame.insert(frame.size() - 1, ",\"attempt\":" + std::to_string(what.attempt));
}

std::string gap_frame(const delivery& gap) {
  auto out = frame("gap");
  write_json_name(out, "from");
  out += std::to_string(gap.gap_from);
  write_json_name(out, "to");
  out += std::to_string(gap.gap_to);
  return with_cursor(std::move(out), gap.at);
}

// Stock clients know no gaps; this is the nearest they have.
std::string gap_warning(const delivery& gap) {
  auto message = "Events " + std::to_string(gap.gap_from) + " to " + std::to_string(gap.gap_to) +
                 " were removed before this client read them";
  nlohmann::json out{{"type", "logging"},
                     {"metadata", {{"message", message}, {"level", "warning"}, {"context", nlohmann::json::object()}}},
                     {"location", gap.at.member}};
  return dump_json(out);
}

} // namespace

void event_session::begin(std::shared_ptr<websocket> socket, const subscription_ptr& events, uint32_t window) {
  socket_ = socket;
  events_ = events;
  auto self = shared_from_this();
  socket->on_message([self](const std::string& text, bool) {
    if (auto good = self->hear(text); !good) self->ended(good.error());
  });
  socket->on_drain([self] { self->top_up(1); });
  socket->on_close([events] { events->close(); });
  if (position_) send(dump_json(nlohmann::json{{"type", "position"}, {"position", *position_}}));
  events->grant(window_ = window);
}

void event_session::deliver(const delivery& what) {
  using kind = delivery::kind;
  ++owed_; // first: the queue may have run dry by the time `send` returns
  bool cursors = speaks_ == dialect::cursors;
  auto shows_changes = [&](schema::Event::Reader e) { return e.hasChanges() && may_see_changes_(e); };
  bool has_changes = what.what == kind::event && may_see_changes_ && what.event.read(shows_changes);
  const auto* row_type = what.what == kind::snapshot ? "snapshot" : what.what == kind::changed ? "changed" : "removed";
  if (what.what == kind::event && (has_changes || what.attempt > 0))
    send(with_attempt(what.event.read([&](auto e) { return event_json(e, to_string(what.at), has_changes); }), what));
  else if (what.what == kind::event)
    send(texts().of(what, cursors));
  else if (what.what == kind::gap)
    send(cursors ? with_attempt(gap_frame(what), what) : gap_warning(what));
  else if (cursors && (what.what == kind::marker || what.what == kind::bookmark))
    send(position_frame(what));
  else if (cursors)
    send(what.event.read([&](auto row) { return row_frame(row_type, row); }));
  auto socket = socket_.lock();
  if (socket && socket->queued_bytes() < websocket::low_water_bytes) top_up(window_ / 2);
}

// The marker of a watch has no cursor.
std::string event_session::position_frame(const delivery& what) {
  auto out = frame(what.what == delivery::kind::marker ? "marker" : "bookmark");
  if (!warnings_.empty()) out += ",\"warnings\":" + dump_json(std::exchange(warnings_, {}));
  return what.at.epoch == 0 ? out + '}' : with_cursor(std::move(out), what.at);
}

void event_session::top_up(uint32_t least) {
  if (owed_ < least) return;
  if (auto events = events_.lock()) events->grant(owed_.exchange(0));
}

void event_session::send(std::string text) { send(std::make_shared<const std::string>(std::move(text))); }

void event_session::send(std::shared_ptr<const std::string> text) {
  if (auto socket = socket_.lock()) socket->send_text(std::move(text));
}

void event_session::ended(const error& why) {
  auto socket = socket_.lock();
  if (!socket) return;
  if (speaks_ == dialect::cursors) {
    auto out = frame("error");
    write_json_name(out, "error");
    write_json_string(out, why.message);
    write_json_name(out, "error_code");
    send(out + std::to_string(to_http(why.code)) + '}');
  }
  socket->close(why.code == fault::busy ? try_again : policy_violation);
}

// An LXD client may say what it likes.
outcome<void> event_session::hear(const std::string& text) {
  auto events = events_.lock();
  if (speaks_ == dialect::lxd || !events) return {};
  auto said = try_parse_json(text);
  bool retries = said.contains("retry"), delays = retries && said.contains("delay");
  const auto* verb = retries ? "retry" : "ack";
  if (!said.is_object() || said.size() != (delays ? 2 : 1) || !said[verb].is_string())
    return fail(fault::invalid, R"(The only supported message is {"ack": "EPOCH:MEMBER:SEQ"}, and for a worker )"
                                R"({"retry": CURSOR, "delay": SECONDS})");
  auto cursor = TRY(parse_event_cursor(said[verb].get<std::string>()));
  auto delay = TRY(delays ? milliseconds_of(said["delay"], "delay") : outcome<uint32_t>{0});
  retries ? events->retry(cursor.seq, delay) : events->acknowledge(cursor.seq);
  return {};
}

outcome<uint32_t> milliseconds_of(const nlohmann::json& seconds, const std::string& name) {
  if (!seconds.is_number() || seconds < 0 || seconds > 86'400)
    return fail(fault::invalid, '"' + name + "\" must be a number of seconds up to 86400");
  return static_cast<uint32_t>(seconds.get<double>() * 1000);
}

} // namespace troupe

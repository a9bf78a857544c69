#include "actors/operations/operation_record.hpp"
#include "gateway/bus/inside.hpp"
#include "gateway/bus/methods.hpp"
#include "gateway/bus/seat.hpp"
#include "gateway/rest/instance_root.hpp"
#include "gateway/streams/console_streams.hpp"
#include "gateway/streams/display_streams.hpp"
#include "gateway/streams/exec_request.hpp"
#include "gateway/views/file_events.hpp"
#include "gateway/views/instance_logs.hpp"
#include "messages/cancellation.hpp"

namespace troupe::on_bus {
namespace {

void tell(const call_ptr& c, std::string_view action, const config_map& context = {}) {
  tell_instance_event(c->with(), *c->at.head, c->at.name(), action, "", context);
}

kj::Promise<std::string> read_console(const call_ptr& c, bool clear) {
  if (!c->with().db.read().get(table::instances, c->at.key())) refuse(fault::not_found, "Instance not found");
  instance_logs logs{c->with(), c->at.head->project, c->at.name()};
  return on_blocking_thread(c->at, [logs, clear] { return logs.console(clear); });
}

kj::ArrayPtr<const kj::byte> as_bytes(const std::string& text) {
  return kj::StringPtr{text.c_str(), text.size()}.asBytes();
}

class console final : public cancellable<bus::Console::Server> {
public:
  console(seat_ptr sits, std::string operation) : seat_{std::move(sits)}, operation_{std::move(operation)} {}
  ~console() noexcept(false) { seat_->leave(); }

  kj::Promise<void> wait(WaitContext) override {
    allow_cancellation();
    return seat_->end()
        .then([sits = seat_, id = operation_] {
          return ask<operation_record>(sits->at(), role::operations, await_operation{id});
        })
        .then([](operation_record&& ended) { check_success(ended); });
  }
  kj::Promise<void> resize(ResizeContext context) override {
    return seat_->say_size(context.getParams().getWidth(), context.getParams().getHeight());
  }

private:
  seat_ptr seat_;
  std::string operation_;
};

class screen final : public bus::Screen::Server {
public:
  screen(seat_ptr control, std::shared_ptr<display_streams> streams)
      : control_{std::move(control)}, streams_{std::move(streams)} {}
  ~screen() noexcept(false) { control_->leave(); }

  kj::Promise<void> connect(ConnectContext context) override {
    auto viewer = std::make_shared<seat>(control_->at(), std::vector<std::string>{"0"});
    seat::sinks sinks;
    if (context.getParams().hasOutput()) sinks.emplace("0", context.getParams().getOutput());
    viewer->begin(std::move(sinks));
    control_->at().with().io.post(
        [streams = streams_, socket = viewer->sockets().at("0")] { streams->connected("0", socket); });
    context.getResults().setInput(viewer->input());
    return kj::READY_NOW;
  }

private:
  seat_ptr control_;
  std::shared_ptr<display_streams> streams_;
};

/// Has the operation of somebody who looks at that; `make(id)`: its streams, for who sits at `names`. Then
/// `answer(seat, streams, id)`.
template <class Make, class Answer>
kj::Promise<void> sit_at(const call_ptr& c, const std::string& type, std::vector<std::string> names, Make make,
                         Answer answer) {
  auto records = c->with().db.read();
  value_of(check_console(records, c->at.head->project, c->at.name(), type));
  auto kind = type_of(records, c->at.head->project, c->at.name());
  return ask<operation_record>(c->at, role::operations, console_operation(c->at.head, kind, c->at.name()))
      .then([c, type, names, make, answer](operation_record&& record) {
        auto id = id_of(record);
        auto& context = c->at.of->context;
        auto streams = make(console_place{context, c->at.head, c->at.name()}, id);
        auto sits = std::make_shared<seat>(c->at, names);
        context.streams.open(id, c->at.head->who.username, {}, {}, streams);
        c->with().io.post([streams, sockets = sits->sockets()] {
          for (auto& [name, socket] : sockets) streams->connected(name, socket);
        });
        tell(c, "instance-console", {{"type", type}});
        answer(sits, streams, id);
      });
}

bus::Operation::Client operation_at(const call_ptr& c, const std::string& id) {
  auto where = c->at;
  where.names = {id};
  return handle_of<bus::Operation>(where);
}

} // namespace

kj::Promise<void> console_log(const call_ptr& c) {
  return read_console(c, false).then([c](std::string&& log) {
    tell(c, "instance-console-retrieved");
    c->results<bus::Instance::ConsoleLogResults>().setLog(as_bytes(log));
  });
}

kj::Promise<void> clear_console_log(const call_ptr& c) {
  return read_console(c, true).then([c](std::string&&) { tell(c, "instance-console-reset"); });
}

kj::Promise<void> sit_at_console(const call_ptr& c) {
  using params_type = bus::Instance::ConsoleParams;
  auto make = [c](console_place at, const std::string& id) {
    auto params = c->params<params_type>();
    return std::make_shared<console_streams>(std::move(at), id, params.getWidth(), params.getHeight());
  };
  return sit_at(c, "console", {"0", "control"}, make, [c](const seat_ptr& sits, auto&, const std::string& id) {
    seat::sinks sinks;
    if (c->params<params_type>().hasOutput()) sinks.emplace("0", c->params<params_type>().getOutput());
    sits->begin(std::move(sinks));
    auto results = c->results<bus::Instance::ConsoleResults>();
    results.setConsole(kj::heap<console>(sits, id));
    results.setInput(sits->input());
    results.setOperation(operation_at(c, id));
  });
}

kj::Promise<void> sit_at_screen(const call_ptr& c) {
  auto protocol = text(c->params<bus::Instance::ScreenParams>().getProtocol());
  if (protocol != "spice" && protocol != "vnc")
    refuse(fault::invalid, "The screen protocol must be \"spice\" or \"vnc\"");
  auto make = [protocol](console_place at, const std::string& id) {
    return std::make_shared<display_streams>(std::move(at), id, protocol);
  };
  return sit_at(c, protocol == "vnc" ? "vnc" : "vga", {"control"}, make,
                [c](const seat_ptr& sits, auto& streams, const std::string& id) {
                  sits->begin({});
                  auto results = c->results<bus::Instance::ScreenResults>();
                  results.setScreen(kj::heap<screen>(sits, streams));
                  results.setOperation(operation_at(c, id));
                });
}

kj::Promise<void> screenshot(const call_ptr& c) {
  value_of(check_console(c->with().db.read(), c->at.head->project, c->at.name(), "vga"));
  return on_blocking_thread(c->at,
                            [&with = c->with(), key = instance_key(c->at.head->project, c->at.name())] {
                              return with.machines.screenshot(key);
                            })
      .then([c](std::string&& picture) { c->results<bus::Instance::ScreenshotResults>().setPng(as_bytes(picture)); });
}

kj::Promise<void> connect_sftp(const call_ptr& c) {
  auto open = [&with = c->with(), head = c->at.head, names = c->at.names](const located_root& root) {
    return root.driver->serve_sftp(root).map([&](unique_fd&& socket) {
      record_file_change(with, *head, names, "session");
      return std::make_shared<unique_fd>(std::move(socket));
    });
  };
  return with_root(c->at, file_access::write, open).then([c](std::shared_ptr<unique_fd>&& socket) {
    auto sits = std::make_shared<seat>(c->at, std::vector<std::string>{"0"});
    seat::sinks sinks;
    if (c->context.getParams().has("output")) sinks.emplace("0", parameter_of<bus::ByteStream>(c, "output"));
    sits->begin(std::move(sinks));
    auto stream = sits->sockets().at("0");
    fd_pump::start(c->with().io, std::move(*socket), stream, fd_pump::direction::both, [stream](bool from_fd) {
      if (from_fd) stream->close();
    });
    set_result(c, "input", sits->input());
  });
}

} // namespace troupe::on_bus

#include "gateway/streams/display_streams.hpp"

#include "actors/operations/operations.hpp"
#include "actors/records/records.hpp"
#include "backends/instance/instance_driver.hpp"

namespace troupe {
namespace {

constexpr size_t viewers_max = 32; // connections; SPICE wants up to ten

} // namespace

display_streams::display_streams(console_place at, std::string operation, std::string protocol)
    : at_{std::move(at)}, operation_{std::move(operation)}, protocol_{std::move(protocol)} {}

void display_streams::connected(const std::string& name, std::shared_ptr<websocket> socket) {
  std::weak_ptr<display_streams> weak = shared_from_this();
  if (finished_ || (name == "0" && viewers_.size() >= viewers_max)) return socket->close();
  if (name == "control") {
    control_ = socket;
    socket->on_message([](const std::string&, bool) {}); // nothing can be said there
    socket->on_close([weak] {
      if (auto self = weak.lock()) self->finish({});
    });
    return;
  }
  viewers_.insert(socket);
  auto connect = [self = shared_from_this(), socket] {
    auto key = instance_key(self->at_.head->project, self->at_.instance);
    auto screen = std::make_shared<outcome<unique_fd>>(self->at_.with().machines.display(key, self->protocol_));
    self->at_.with().io.post([self, socket, screen] { self->show(socket, std::move(*screen)); });
  };
  if (!at_.with().blocking.submit(connect)) socket->close();
}

void display_streams::show(std::shared_ptr<websocket> socket, outcome<unique_fd> screen) {
  if (finished_) return;
  if (!screen) {
    log().warn("The screen of {}: {}", at_.instance, screen.error().message);
    viewers_.erase(socket);
    return socket->close();
  }
  std::weak_ptr<display_streams> weak = shared_from_this();
  auto held = std::make_shared<std::weak_ptr<fd_pump>>();
  auto pump = fd_pump::start(at_.with().io, std::move(*screen), socket, fd_pump::direction::both,
                             [weak, held, viewer = std::weak_ptr{socket}](bool) {
                               auto self = weak.lock();
                               if (!self) return;
                               if (auto gone = viewer.lock()) {
                                 self->viewers_.erase(gone);
                                 gone->close();
                               }
                               self->pumps_.erase(held->lock());
                             });
  *held = pump;
  pumps_.insert(std::move(pump));
}

void display_streams::abandoned() { finish(fail(fault::timed_out, "Timed out waiting for websockets to connect")); }

void display_streams::cut() {
  finish(fail(fault::cancelled, "The client that started the operation is not trusted any more"));
}

void display_streams::finish(const outcome<void>& how) {
  if (std::exchange(finished_, true)) return;
  auto self = shared_from_this(); // what follows may drop the last other one
  for (auto& pump : std::exchange(pumps_, {})) pump->stop();
  for (auto& socket : std::exchange(viewers_, {})) socket->close();
  if (control_) control_->close();
  control_.reset();
  post(at_.with().find(role::operations), finish_live{operation_, how});
  at_.context.streams.close(operation_);
}

} // namespace troupe

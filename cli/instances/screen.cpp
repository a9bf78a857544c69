#include "cli/base/child.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/base/scratch_dir.hpp"
#include "cli/http/websocket.hpp"
#include "cli/instances/console.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <future>
#include <iostream>
#include <list>
#include <nlohmann/json.hpp>
#include <poll.h>
#include <sys/un.h>

namespace troupe {
namespace {

constexpr size_t channel_read_bytes = 64 << 10, channel_queue_bytes_max = 4 << 20;

outcome<unique_fd> listen_for_viewer(const std::string& path) {
  sockaddr_un address{.sun_family = AF_UNIX, .sun_path = {}};
  if (path.size() >= sizeof address.sun_path)
    return fail(fault::invalid, "The path " + path + " is too long for a socket: set TMPDIR to a shorter one");
  path.copy(address.sun_path, path.size());
  unique_fd listener{::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  if (!listener || ::bind(listener.get(), reinterpret_cast<sockaddr*>(&address), sizeof address) != 0 ||
      ::listen(listener.get(), SOMAXCONN) != 0)
    return fail_errno(errno, "Cannot listen at " + path);
  return listener;
}

/// One connection of the viewer. SPICE has one each for the display, the inputs, the sound, and so on.
struct spice_channel {
  unique_fd viewer;
  std::unique_ptr<websocket> server = {};
  std::string for_viewer = {};

  pollfd viewer_events() const {
    int events = (server->queued() < channel_queue_bytes_max ? POLLIN : 0) | (for_viewer.empty() ? 0 : POLLOUT);
    return {viewer.get(), static_cast<short>(events), 0};
  }
  bool has_room() const { return for_viewer.size() < channel_queue_bytes_max; }
  pollfd server_events() const { return {has_room() ? server->fd() : -1, server->wants(), 0}; }

  /// Moves what is possible without waiting. False: one side has ended.
  bool work(bool viewer_is_ready) {
    if (char block[channel_read_bytes]; viewer_is_ready) {
      auto got = ::read(viewer.get(), block, sizeof block);
      if (got == 0 || (got < 0 && errno != EAGAIN)) return false;
      if (got > 0) server->send(websocket::frame::binary, {block, static_cast<size_t>(got)});
    }
    if (has_room() && !server->work()) return false;
    if (for_viewer.empty()) return true;
    auto sent = ::send(viewer.get(), for_viewer.data(), for_viewer.size(), MSG_NOSIGNAL);
    if (sent > 0) for_viewer.erase(0, static_cast<size_t>(sent));
    return sent >= 0 || errno == EAGAIN;
  }
};

class screen_relay {
public:
  screen_relay(const http_client& http, const nlohmann::json& begun) : http_{http} {
    auto operation = begun.value("operation", "");
    operation.resize(std::min(operation.size(), operation.find('?')));
    auto secrets = begun.value("/metadata/metadata/fds"_json_pointer, nlohmann::json::object());
    control_url_ = operation + "/websocket?secret=" + secrets.value("control", "");
    channel_url_ = operation + "/websocket?secret=" + secrets.value("0", "");
  }

  outcome<void> open() {
    control_ = TRY(websocket::open(http_, control_url_, [](auto, auto) {}));
    return {};
  }

  /// Until the operation ends, or one of `ends` is readable or closed.
  outcome<void> run(int listener, std::array<int, 2> ends) {
    for (;;) {
      std::vector<pollfd> watched{
          {ends[0], POLLIN, 0}, {ends[1], POLLIN, 0}, {listener, POLLIN, 0}, {control_->fd(), control_->wants(), 0}};
      auto at = watched.size();
      bool busy = control_->is_ready();
      for (auto& channel : channels_) {
        watched.insert(watched.end(), {channel.viewer_events(), channel.server_events()});
        busy = busy || (channel.has_room() && channel.server->is_ready());
      }
      if (::poll(watched.data(), watched.size(), busy ? 0 : -1) < 0 && errno != EINTR)
        return fail_errno(errno, "Cannot wait for the screen");
      if (watched[0].revents || watched[1].revents || !control_->work()) return {};
      for (auto channel = channels_.begin(); channel != channels_.end(); at += 2)
        channel = channel->work(watched[at].revents & ~POLLOUT) ? std::next(channel) : channels_.erase(channel);
      if (watched[2].revents) TRY(accept_channel(listener));
    }
  }

private:
  outcome<void> accept_channel(int listener) {
    unique_fd viewer{::accept4(listener, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK)};
    if (!viewer) return fail_errno(errno, "Cannot accept the viewer's connection");
    auto& channel = channels_.emplace_back(spice_channel{std::move(viewer)});
    channel.server =
        TRY(websocket::open(http_, channel_url_, [&channel](auto, auto bytes) { channel.for_viewer += bytes; }));
    return {};
  }

  const http_client& http_;
  std::string control_url_, channel_url_;
  std::unique_ptr<websocket> control_;
  std::list<spice_channel> channels_;
};

/// Runs the first viewer that is installed. False: there is none.
outcome<bool> run_viewer(const std::string& url, const std::string& title, const interrupt& stop) {
  const std::vector<std::string> viewers[] = {{"remote-viewer", "--title=" + title, url},
                                              {"spicy", "--title=" + title, "--uri=" + url}};
  for (auto& command : viewers) {
    auto ended = run_child({command}, stop);
    if (!ended && ended.error().code == fault::not_found) continue;
    if (!ended) return tl::unexpected{ended.error()};
    if (ended->exit_code != 0) return fail(fault::backend_failed, command[0] + " failed: " + ended->last_errors);
    return true;
  }
  return false;
}

} // namespace

outcome<void> show_screen(const remote& on, const nlohmann::json& begun, const std::string& title) {
  interrupt stop;
  auto directory = TRY(scratch_dir::make("screen"));
  auto path = directory.path() + "/spice";
  auto listener = TRY(listen_for_viewer(path));
  auto viewer_end = TRY(make_pipe());
  std::optional<screen_relay> relay{std::in_place, on.at.http(), begun};
  TRY(relay->open());
  auto viewer = std::async(std::launch::async, [&] {
    auto shown = run_viewer("spice+unix://" + path, title, stop);
    if (shown && !*shown) {
      std::cerr << "Neither remote-viewer (package virt-viewer) nor spicy is installed. Connect a SPICE client to this "
                   "address, and press Ctrl-C to end:\n";
      std::cout << "spice+unix://" << path << std::endl;
    } else {
      viewer_end.write.reset();
    }
    return shown.map([](bool) {});
  });
  auto relayed = relay->run(listener.get(), {stop.fd(), viewer_end.read.get()});
  relay.reset(); // a viewer ends when its connections do
  listener.reset();
  auto viewed = viewer.get();
  return relayed ? viewed : relayed;
}

} // namespace troupe

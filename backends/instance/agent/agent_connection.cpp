#include "backends/instance/agent/agent_connection.hpp"

#include "backends/instance/agent/agent_client.hpp"
#include "backends/instance/agent/guest_api_door.hpp"
#include "backends/instance/sockets.hpp"

#include <cerrno>
#include <chrono>
#include <fcntl.h>
#include <sys/inotify.h>

namespace troupe::guest {
namespace {

// A socket refuses between the moment at which it gets its name and the one at which QEMU listens, and while it still
// has an earlier visitor.
constexpr unsigned refusals_max = 10;
constexpr auto first_pause = 10 * kj::MILLISECONDS; // doubled each time

std::string folder_of(const std::string& path) { return path.substr(0, path.rfind('/')); }

} // namespace

agent_connection::agent_connection(kj::AsyncIoContext& io, std::string socket, std::function<void(bool)> heard,
                                   std::shared_ptr<std::atomic<bool>> connected)
    : io_{io}, socket_{std::move(socket)}, heard_{std::move(heard)},
      connected_{std::move(connected)}, changes_{::inotify_init1(IN_NONBLOCK | IN_CLOEXEC)}, tasks_{errors_} {
  if (changes_) {
    ::inotify_add_watch(changes_.get(), folder_of(socket_).c_str(), IN_CREATE | IN_MOVED_TO);
    changed_ =
        kj::heap<kj::UnixEventPort::FdObserver>(port(), changes_.get(), kj::UnixEventPort::FdObserver::OBSERVE_READ);
  }
  life_ = kj::evalLater([this] { return live(); }).eagerlyEvaluate(nullptr);
}

agent_connection::~agent_connection() {
  *connected_ = false;
  if (line_) line_->say_bye(); // as far as it goes at once
}

kj::Promise<void> agent_connection::live() {
  return find_socket(0).then([this] { return live(); });
}

kj::Promise<void> agent_connection::find_socket(unsigned refusals) {
  // What has changed until now is looked at now; later changes make a new edge.
  char events[4096];
  while (changes_ && ::read(changes_.get(), events, sizeof events) > 0) {
  }
  if (auto socket = connect_to_path(socket_)) return talk(std::move(socket));
  bool refuses = errno == ECONNREFUSED || errno == EAGAIN;
  if (refuses && refusals < refusals_max)
    return timer().afterDelay(first_pause * (1 << refusals)).then([this, refusals] {
      return find_socket(refusals + 1);
    });
  if (!changed_) return kj::NEVER_DONE; // no descriptor was left
  return changed_->whenBecomesReadable().then([this] { return find_socket(0); });
}

kj::Promise<void> agent_connection::talk(unique_fd socket) {
  line_ = kj::heap<line>(port(), timer(), std::move(socket), line::at_end::stop, *this);
  return line_->run().then([this] {
    session_ended();
    line_ = nullptr;
  });
}

void agent_connection::session_began(kj::Own<kj::AsyncIoStream> stream) {
  session_ = std::make_unique<agent_session>(++sessions_, kj::mv(stream), *line_);
  keep(session_->over().then([this, number = sessions_] {
    if (session_ && session_->number == number) line_->begin_anew();
  }));
  if (std::exchange(clock_due_, false)) set_clock();
  offer_guest_api();
  *connected_ = true;
  heard_(true);
  for (auto& each : std::exchange(awaited_, {})) each->fulfill();
}

kj::Promise<void> agent_connection::arrival() {
  if (session_) return kj::READY_NOW;
  auto way = kj::newPromiseAndFulfiller<void>();
  awaited_.push_back(kj::mv(way.fulfiller));
  return kj::mv(way.promise);
}

// The link decides, and not the socket: after a restart of the daemon, the agent can be back before the API listens.
void agent_connection::offer_guest_api() {
  const auto link = folder_of(socket_) + '/' + guest_api_link;
  if (!session_ || ::faccessat(AT_FDCWD, link.c_str(), F_OK, AT_SYMLINK_NOFOLLOW) != 0) return;
  auto request = session_->agent().serveGuestApiRequest();
  request.setDoor(kj::heap<guest_api_door>(port(), folder_of(socket_) + guest_api_path));
  keep(request.send().ignoreResult()); // one that is too old has none
}

void agent_connection::set_clock() {
  if (!session_) {
    clock_due_ = true;
    return;
  }
  auto request = session_->agent().setClockRequest();
  request.setNanoseconds(std::chrono::system_clock::now().time_since_epoch() / std::chrono::nanoseconds{1});
  keep(request.send().ignoreResult());
}

void agent_connection::session_ended() {
  if (!session_) return;
  *connected_ = false;
  keep(kj::evalLater([gone = std::move(session_)]() mutable { gone.reset(); }));
  heard_(false);
}

} // namespace troupe::guest

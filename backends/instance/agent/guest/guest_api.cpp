#include "backends/instance/agent/guest/guest_api.hpp"

#include "backends/instance/agent/streams.hpp"

#include <cerrno>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

namespace troupe::guest {
namespace {

constexpr int waiting_max = 64;
constexpr auto pause = 1 * kj::SECONDS; // after a connection for which no descriptor was left

outcome<unique_fd> listen_at(const std::string& path) {
  sockaddr_un name{};
  name.sun_family = AF_UNIX;
  if (path.size() >= sizeof name.sun_path) return fail(fault::invalid, "The path of the socket is too long");
  path.copy(name.sun_path, path.size());
  ::unlink(path.c_str());
  unique_fd out{::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0)};
  auto before = ::umask(0177);
  bool bound = out && ::bind(out.get(), reinterpret_cast<sockaddr*>(&name), sizeof name) == 0;
  ::umask(before);
  if (!bound || ::listen(out.get(), waiting_max) != 0) return fail_errno(errno, "Cannot listen at " + path);
  return out;
}

} // namespace

outcome<kj::Own<guest_api>> guest_api::open(kj::UnixEventPort& port, const std::string& folder, Door::Client door) {
  if (::mkdir(folder.c_str(), 0755) != 0 && errno != EEXIST) return fail_errno(errno, "Cannot create " + folder);
  auto path = folder + "/sock";
  auto listener = listen_at(path);
  if (!listener) return tl::unexpected{listener.error()};
  return kj::heap<guest_api>(port, std::move(path), std::move(*listener), kj::mv(door));
}

guest_api::guest_api(kj::UnixEventPort& port, std::string path, unique_fd listener, Door::Client door)
    : port_{port}, path_{std::move(path)}, listener_{std::move(listener)}, door_{kj::mv(door)},
      observer_{port, listener_.get(), kj::UnixEventPort::FdObserver::OBSERVE_READ}, tasks_{errors_} {
  tasks_.add(accept_on());
}

guest_api::~guest_api() { ::unlink(path_.c_str()); }

kj::Promise<void> guest_api::accept_on() {
  for (;;) {
    unique_fd client{::accept4(listener_.get(), nullptr, nullptr, SOCK_CLOEXEC)};
    if (client)
      tasks_.add(carry(std::move(client)));
    else if (errno == EAGAIN)
      return observer_.whenBecomesReadable().then([this] { return accept_on(); });
    else if (errno != EINTR && errno != ECONNABORTED)
      return port_.getTimer().afterDelay(pause).then([this] { return accept_on(); });
  }
}

// Over when both ways have ended, or when either broke.
kj::Promise<void> guest_api::carry(unique_fd client) {
  auto socket = std::make_shared<loop_fd>(port_, std::move(client));
  auto way = kj::newPromiseAndFulfiller<void>();
  std::shared_ptr<kj::PromiseFulfiller<void>> told{way.fulfiller.get(), [own = kj::mv(way.fulfiller)](auto*) {}};
  auto request = door_.connectRequest();
  request.setOutput(kj::heap<fd_receiver>(socket, true, [told] { told->fulfill(); }));
  told.reset();
  return request.send().then([socket, answered = kj::mv(way.promise)](auto&& response) mutable {
    auto sender = kj::heap<fd_sender>(socket, response.getInput(), fd_sender::afterwards::keep);
    auto sent = sender->run();
    auto both = kj::heapArrayBuilder<kj::Promise<void>>(2);
    both.add(kj::mv(sent));
    both.add(kj::mv(answered));
    return kj::joinPromises(both.finish()).attach(kj::mv(sender), kj::mv(response));
  });
}

} // namespace troupe::guest

#include "backends/instance/agent/guest/agent.hpp"
#include "backends/instance/agent/guest/child.hpp"
#include "backends/instance/agent/guest/hotplug.hpp"
#include "backends/instance/agent/guest/identity.hpp"
#include "backends/instance/agent/guest/port.hpp"
#include "backends/instance/agent/guest/prepare.hpp"

#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <fcntl.h>
#include <kj/async-unix.h>
#include <string>
#include <string_view>
#include <unistd.h>

// The agent inside a virtual machine:
//   troupe-agent                    for the machine's port, after what lies beside it has been prepared
//   troupe-agent --prepare FOLDER   only the preparation, see prepare.hpp
//   troupe-agent --fd N FOLDER      for a descriptor that it was given; the guest API then is in that folder
//   troupe-agent --adopt            only gives the machine another identity, see identity.hpp

namespace {

constexpr const char* port_name = "troupe.agent.0";
constexpr const char* api_folder = "/dev/lxd";

int usage() {
  std::fprintf(stderr, "usage: troupe-agent [--prepare DIRECTORY | --fd N DIRECTORY]\n");
  return 64;
}

int complain(const troupe::error& why) {
  std::fprintf(stderr, "troupe-agent: %s\n", why.message.c_str());
  return 1;
}

std::string own_folder() {
  char path[4096];
  auto size = ::readlink("/proc/self/exe", path, sizeof path);
  std::string own{path, size > 0 ? static_cast<size_t>(size) : 0};
  return own.substr(0, own.rfind('/'));
}

} // namespace

int main(int count, char** words) {
  using namespace troupe;
  const std::string_view mode = count > 1 ? words[1] : "";
  const bool given = count == 4 && mode == "--fd";
  if (count == 2 && mode == "--adopt") {
    auto done = guest::take_identity(STDIN_FILENO);
    return done ? 0 : complain(done.error());
  }
  if (count == 3 && mode == "--prepare") {
    auto done = guest::prepare(words[2]);
    return done ? 0 : complain(done.error());
  }
  if (count != 1 && !given) return usage();
  if (!given)
    if (auto done = guest::prepare(own_folder()); !done) complain(done.error());
  auto pipe = given ? outcome<unique_fd>{unique_fd{std::atoi(words[2])}} : guest::open_port(port_name);
  const bool other = !pipe && pipe.error().code == fault::in_use; // two units of the guest may want an agent
  if (pipe || other) guest::notify_ready();
  if (!pipe) return other ? 0 : complain(pipe.error());
  ::fcntl(pipe->get(), F_SETFD, FD_CLOEXEC);
  kj::UnixEventPort::captureChildExit();
  kj::UnixEventPort::captureSignal(SIGTERM);
  kj::UnixEventPort port;
  kj::EventLoop loop{port};
  kj::WaitScope scope{loop};
  guest::agent agent{port, std::move(*pipe), given ? guest::line::at_end::stop : guest::line::at_end::wait,
                     given ? words[3] : api_folder};
  guest::hotplug newcomers{port};
  auto watching = newcomers.run().eagerlyEvaluate([](kj::Exception&&) {}); // without it they wait for somebody else
  auto told = port.onSignal(SIGTERM).then([](siginfo_t) { return true; });
  bool ends = agent.run().then([] { return false; }).exclusiveJoin(kj::mv(told)).wait(scope);
  if (!ends) return 1; // the port has gone
  agent.say_bye().exclusiveJoin(port.getTimer().afterDelay(kj::SECONDS)).wait(scope);
  return 0;
}

#include "tests/backends/agent_fixture.hpp"

#include "backends/instance/sockets.hpp"

#include <sys/stat.h>

using namespace troupe;
using namespace troupe::test;

namespace {

/// Stands where the daemon's guest API does: answers each connection with what it was told, and its number.
class echo_api {
public:
  explicit echo_api(const std::string& folder) {
    std::filesystem::create_directory(folder);
    listener_ = listen_at(folder + "/sock");
    thread_ = std::thread{[this] { serve(); }};
  }
  ~echo_api() {
    ::shutdown(listener_.get(), SHUT_RDWR);
    thread_.join();
  }

private:
  void serve() {
    for (int number = 1;; ++number) {
      unique_fd one{::accept4(listener_.get(), nullptr, nullptr, SOCK_CLOEXEC)};
      if (!one) return;
      auto told = read_to_end(one.get()) + std::to_string(number);
      for (size_t put = 0; put < told.size();) {
        auto n = ::send(one.get(), told.data() + put, told.size() - put, MSG_NOSIGNAL);
        if (n <= 0) break;
        put += static_cast<size_t>(n);
      }
    }
  }
  unique_fd listener_;
  std::thread thread_;
};

/// What comes back: nothing where the other end hangs up, be it before it has heard all.
std::string ask(const std::string& socket, const std::string& what) {
  auto to = connect_to_path(socket);
  REQUIRE(to);
  ::fcntl(to.get(), F_SETFL, 0);
  if (::send(to.get(), what.data(), what.size(), MSG_NOSIGNAL) != static_cast<ssize_t>(what.size())) return {};
  ::shutdown(to.get(), SHUT_WR);
  return read_to_end(to.get());
}

} // namespace

TEST_CASE("the guest API is reached through the agent, as long as there is a daemon", "[agent]") {
  agent_world world{false};
  auto inside = world.folder + "/lxd/sock";
  {
    echo_api api{world.folder + "/guest"};
    world.agent = std::make_unique<agent_process>(world.port->guest(), world.folder + "/lxd");
    REQUIRE(world.heard.wait(1, 0));
    for (int left = 200; left > 0 && !std::filesystem::exists(inside); --left)
      std::this_thread::sleep_for(std::chrono::milliseconds{50});
    struct stat facts {};
    REQUIRE(::stat(inside.c_str(), &facts) == 0);
    CHECK((facts.st_mode & 0777) == 0600);
    CHECK(ask(inside, "hello ") == "hello 1");
    std::string much(3 << 20, 'x');
    CHECK(ask(inside, much) == much + "2");
    { auto dropped = connect_to_path(inside); }
    CHECK(ask(inside, "again ").starts_with("again "));
  }
  CHECK(ask(inside, "nobody").empty()); // the API has gone: so does the connection
  CHECK(execute(*world.client, agent_command({"echo", "here"})).out == "here\n");
  world.client.reset();
  for (int left = 200; left > 0 && std::filesystem::exists(inside); --left)
    std::this_thread::sleep_for(std::chrono::milliseconds{50});
  CHECK_FALSE(std::filesystem::exists(inside));
}

TEST_CASE("the agent serves a guest API that listens only after the agent has connected", "[agent]") {
  agent_world world{false};
  auto inside = world.folder + "/lxd/sock";
  std::filesystem::create_directory(world.folder + "/guest");
  world.agent = std::make_unique<agent_process>(world.port->guest(), world.folder + "/lxd");
  REQUIRE(world.heard.wait(1, 0));
  CHECK(execute(*world.client, agent_command({"echo", "here"})).out == "here\n"); // the offer was sent before this
  echo_api api{world.folder + "/guest"};
  CHECK(ask(inside, "hello ") == "hello 1");
}

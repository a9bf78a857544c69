#include "tests/backends/agent_fixture.hpp"
#include "tests/support/child.hpp"

#include <nlohmann/json.hpp>

using namespace troupe;
using namespace troupe::test;
using nlohmann::json;

namespace {

/// Stands where QEMU and the guest do: answers each line as the test wants, one visitor after the other.
class scripted_agent {
public:
  using script = std::function<std::string(const std::string& command, const json& request)>;
  explicit scripted_agent(const std::string& path, script answer)
      : answer_{std::move(answer)}, listener_{listen_at(path)}, thread_{[this] { serve(); }} {}
  ~scripted_agent() {
    ::shutdown(listener_.get(), SHUT_RDWR);
    thread_.join();
  }
  std::vector<std::string> heard() {
    std::lock_guard hold{lock_};
    return heard_;
  }

private:
  void serve() {
    while (unique_fd one{::accept4(listener_.get(), nullptr, nullptr, SOCK_CLOEXEC)}) {
      std::string pending;
      char block[4096];
      for (ssize_t got; (got = ::read(one.get(), block, sizeof block)) > 0;) {
        pending.append(block, static_cast<size_t>(got));
        for (size_t end; (end = pending.find('\n')) != pending.npos; pending.erase(0, end + 1)) {
          auto line = pending.substr(0, end);
          auto said = reply(json::parse(line.substr(line.rfind('\xff') + 1)));
          if (::send(one.get(), said.data(), said.size(), MSG_NOSIGNAL) < 0) break;
        }
      }
    }
  }
  std::string reply(const json& request) {
    auto command = request["execute"].get<std::string>();
    {
      std::lock_guard hold{lock_};
      if (command != "guest-sync-delimited") heard_.push_back(command);
    }
    return answer_(command, request);
  }

  script answer_;
  unique_fd listener_;
  std::mutex lock_;
  std::vector<std::string> heard_;
  std::thread thread_;
};

/// What came before is of somebody who has gone.
std::string synchronised(const json& request) {
  return "{\"return\": 3}\n{\"ret\xff{\"return\": " + request["arguments"]["id"].dump() + "}\n";
}

bool soon(const std::function<bool()>& check) {
  for (int left = 400; left > 0; --left, std::this_thread::sleep_for(std::chrono::milliseconds{50}))
    if (check()) return true;
  return false;
}

} // namespace

TEST_CASE("QEMU's agent tells of its guest's cards, and what it refuses is told", "[agent]") {
  scratch dir;
  auto socket = dir / "port";
  // It must end by SIGKILL: the SIGTERM handler of qemu-ga can deadlock on the lock of its main loop.
  test::child guest{[&] {
    // It would do all that to this host.
    const char* never = "guest-shutdown,guest-set-time,guest-fsfreeze-freeze,guest-fsfreeze-freeze-list,guest-exec";
    auto state = std::string{dir / ""};
    ::execl("/usr/sbin/qemu-ga", "qemu-ga", "-m", "unix-listen", "-p", socket.c_str(), "-t", state.c_str(), "-f",
            std::string{dir / "pid"}.c_str(), "-b", never, nullptr);
  }};
  REQUIRE(soon([&] { return std::filesystem::exists(socket); }));
  auto agent = make_qemu_agent(socket);
  std::optional<guest_report> told;
  REQUIRE(soon([&] { return (told = agent->report()).has_value(); }));
  auto lo = std::find_if(told->cards.begin(), told->cards.end(), [](auto& card) { return card.name == "lo"; });
  REQUIRE(lo != told->cards.end());
  REQUIRE_FALSE(lo->addresses.empty());
  CHECK(lo->addresses[0].family + lo->addresses[0].address + lo->addresses[0].scope == "inet127.0.0.1local");
  CHECK(lo->addresses[0].prefix == 8);
  auto held = agent->hold_writes(std::chrono::seconds{5});
  CHECK(held.error().code == fault::backend_failed);
  CHECK(held.error().message.find("disabled") != std::string::npos);
}

TEST_CASE("QEMU's agent holds a guest's writes until it is told, or that time is over", "[agent]") {
  scratch dir;
  scripted_agent guest{dir / "port", [](auto& command, auto& request) {
                         return command == "guest-sync-delimited" ? synchronised(request) : "{\"return\": 1}\n";
                       }};
  auto agent = make_qemu_agent(dir / "port");
  using words = std::vector<std::string>;
  REQUIRE(agent->hold_writes(std::chrono::seconds{60}));
  CHECK(guest.heard() == words{"guest-fsfreeze-freeze"});
  CHECK(agent->release_writes());
  CHECK(guest.heard() == words{"guest-fsfreeze-freeze", "guest-fsfreeze-thaw"});
  REQUIRE(agent->hold_writes(std::chrono::seconds{0}));
  CHECK(soon([&] { return guest.heard().size() == 4; }));
  CHECK(agent->release_writes().error().code == fault::timed_out);
  REQUIRE(agent->hold_writes(std::chrono::seconds{60}));
  agent.reset(); // who goes away lets go
  CHECK(guest.heard().back() == "guest-fsfreeze-thaw");
}

TEST_CASE("a guest that talks without end as QEMU's agent is left alone", "[agent]") {
  scratch dir;
  std::string much;
  while (much.size() < 3 << 20) much += "{\"return\": 1}\n";
  auto bad = GENERATE_COPY(as<std::string>{}, much, std::string(3 << 20, 'x'), "[[[[\n{}\n");
  scripted_agent guest{dir / "port", [&](auto& command, auto& request) {
                         return command == "guest-sync-delimited" && bad.size() < 100 ? synchronised(request) : bad;
                       }};
  CHECK_FALSE(make_qemu_agent(dir / "port")->report().has_value());
}

#include "cli/base/interrupt.hpp"
#include "cli/remote/chosen_server.hpp"
#include "cli/ui/desktop.hpp"
#include "cli/ui/gate.hpp"
#include "cli/ui/loopback.hpp"
#include "cli/ui/relay.hpp"
#include "cli/ui/runs.hpp"
#include "cli/web/crowd.hpp"

#include <array>
#include <csignal>
#include <iostream>
#include <nlohmann/json.hpp>
#include <poll.h>
#include <thread>
#include <unistd.h>

namespace troupe {
namespace {

outcome<void> check_ui_options(const invocation& call) {
  bool link = !call.text("--link").empty();
  if (!link && !call.text("--groups").empty()) return call.misuse("--groups requires --link");
  if (link && !call.text("--listen").empty()) return call.misuse("Cannot combine --link with --listen");
  return {};
}

outcome<void> print_link(relay_gate& gate) {
  return gate.new_link(std::chrono::system_clock::now()).map([](auto link) { std::cout << link << std::endl; });
}

/// The link is printed anyway: where no browser starts, nothing is lost.
void start_browser(relay_gate& gate) {
  auto user = desktop_user();
  if (!user) return;
  if (auto link = gate.new_link_for(*user, std::chrono::system_clock::now())) open_in_browser(*link, *user);
}

/// Until `stop` fires, or the terminal is ours no more.
void print_links_on_enter(relay_gate& gate, const interrupt& stop) {
  std::signal(SIGTTIN, SIG_IGN); // in a shell's background the read fails then, and does not stop the relay
  std::array<char, 4096> line{};
  while (stop.wait(STDIN_FILENO, POLLIN) && ::read(STDIN_FILENO, line.data(), line.size()) > 0 && print_link(gate)) {
  }
}

void serve_browsers(const loopback_port& port, const endpoint& daemon, relay_gate& gate, const interrupt& stop) {
  std::vector<int> sockets;
  sockets.reserve(port.sockets.size());
  for (auto& each : port.sockets) sockets.push_back(each.get());
  serve_clients(sockets, stop, [&](unique_fd browser) { relay_browser(std::move(browser), daemon, gate, stop); });
}

outcome<void> run_relay(const invocation& call, const remote& there) {
  auto port = listen_on_loopback(call.text("--listen"));
  if (!port) return tl::unexpected{port.error()};
  // Why we may not use the server is better told here than by a page.
  if (auto trusted = there.at.get("/1.0/projects"); !trusted) return tl::unexpected{trusted.error()};
  auto gate = relay_gate::make(port->number);
  if (!gate) return tl::unexpected{gate.error()};
  interrupt stop;
  bool on_terminal = ::isatty(STDIN_FILENO);
  std::cerr << "The web UI is served until Ctrl-C. This link works once, within ten minutes"
            << (on_terminal ? "; Enter prints another" : "") << ":\n";
  if (auto printed = print_link(**gate); !printed) return printed;
  if (!call.flag("--no-open")) start_browser(**gate);
  std::jthread relay{[&] { serve_browsers(*port, there.at.http().where(), **gate, stop); }};
  if (on_terminal) print_links_on_enter(**gate, stop);
  return {};
}

} // namespace

outcome<void> run_ui(const invocation& call) {
  if (auto good = check_ui_options(call); !good) return good;
  auto there = chosen_server(call);
  if (!there) return tl::unexpected{there.error()};
  return call.text("--link").empty() ? run_relay(call, *there) : print_device_link(call, *there);
}

} // namespace troupe

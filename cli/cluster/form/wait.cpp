#include "cli/cluster/form/wait.hpp"

#include "cli/base/fields.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/base/questions.hpp"
#include "cli/cluster/form/channel.hpp"
#include "cli/cluster/form/mdns.hpp"
#include "cli/cluster/form/passphrase.hpp"
#include "cli/cluster/member_address.hpp"
#include "cli/cluster/membership.hpp"
#include "cli/resources/kinds.hpp"
#include "cli/web/listener.hpp"
#include "messages/try.hpp"

#include <iostream>
#include <sys/socket.h>

namespace troupe {

using nlohmann::json;

namespace {

constexpr size_t id_letters = 12;
constexpr std::chrono::seconds token_wait{60}; // the caller has it made meanwhile

/// A token, and the channel on which its sender waits for the result.
struct handed_token {
  std::string token;
  passphrase_channel from;
};

outcome<std::string> ask_passphrase() {
  auto check = [](const std::string& typed) {
    return read_passphrase(typed).empty() ? "a passphrase has five groups of four letters and digits" : "";
  };
  return questions{std::cin, std::cout}
      .text("Passphrase that `troupe cluster form` shows", "", check)
      .map(read_passphrase);
}

/// forbidden: the caller has not shown that it knows the passphrase.
outcome<handed_token> answer_call(unique_fd socket, const json& greeting, const std::string& passphrase,
                                  const interrupt& stop) {
  auto channel = TRY(passphrase_channel::open(std::move(socket), client_stream::side::server, passphrase, stop));
  if (!channel.send(greeting))
    return fail(fault::forbidden,
                "Refused a connection with a different passphrase. If you mistyped the passphrase, start again");
  auto message = TRY(channel.receive(token_wait));
  auto token = text_of(message, "token");
  TRY(read_member_token(token));
  return handed_token{token, std::move(channel)};
}

outcome<handed_token> wait_for_token(const listener& door, const std::string& name, const std::string& passphrase,
                                     const interrupt& stop) {
  auto id = TRY(random_letters(id_letters));
  auto network = TRY(mdns::open(stop));
  TRY(network.announce("troupe-" + id, address_of_socket(door.socket.get())));
  std::cout << "Waiting as " << name << " until `troupe cluster form` selects this server" << std::endl;
  for (bool warned = false;;) {
    TRY(network.wait(door.socket.get()));
    unique_fd caller{::accept4(door.socket.get(), nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK)};
    if (!caller) continue;
    auto handed = answer_call(std::move(caller), {{"id", id}, {"name", name}}, passphrase, stop);
    if (handed) return handed;
    if (handed.error().code == fault::forbidden && !std::exchange(warned, true))
      std::cerr << handed.error().message << '\n';
  }
}

/// What would fail after the wait is refused before it.
outcome<void> check_can_join(const server& daemon, const std::string& address) {
  if (auto problem = check_member_address(address); !address.empty() && !problem.empty())
    return fail(fault::invalid, problem);
  auto name = TRY(member_name(daemon));
  return name.empty() ? outcome<void>{} : fail(fault::wrong_state, "This server is already in a cluster, as " + name);
}

} // namespace

outcome<std::string> join_when_picked(const server& daemon, json wish) {
  auto address = text_of(wish, "server_address");
  TRY(check_can_join(daemon, address));
  auto door = TRY(listen_at(split_address(address, "").host, "0"));
  auto passphrase = TRY(ask_passphrase());
  interrupt stop;
  auto handed = TRY(wait_for_token(door, text_of(wish, "server_name"), passphrase, stop));
  wish["cluster_token"] = handed.token;
  auto joined = become_member(daemon.until(stop), std::move(wish));
  // The result stands, also if `form` is no longer there to hear it.
  static_cast<void>(handed.from.send({{"error", joined ? "" : joined.error().message}}));
  return joined;
}

} // namespace troupe

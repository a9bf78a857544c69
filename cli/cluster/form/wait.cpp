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
#include "messages/percent.hpp"
#include "messages/try.hpp"

#include <iostream>
#include <sys/socket.h>

namespace troupe {

using nlohmann::json;

namespace {

constexpr size_t id_letters = 12;
constexpr std::chrono::seconds token_wait{60}; // the caller has it made meanwhile

/// The message with a token, and the channel on which its sender waits for the result.
struct handed_token {
  json message;
  passphrase_channel from;
};

struct waiting_server {
  const server& daemon;
  std::string address; // as it was typed
  json greeting;
  std::string key;
};

outcome<std::string> ask_passphrase(const std::string& selector) {
  auto check = [](const std::string& typed) {
    return read_passphrase(typed).empty() ? "a passphrase has five groups of four letters and digits" : "";
  };
  return questions{std::cin, std::cout}
      .text("Passphrase that `" + selector + "` shows", "", check)
      .map(read_passphrase);
}

outcome<json> inventory_reply(const waiting_server& self, const json& request) {
  auto has = TRY(self.daemon.get("/1.0/cloud/inventory?disks=" + percent_encoded(listed(request, "inventory", ","))));
  auto address = TRY(member_address(self.daemon, self.address.empty() ? text_of(request, "host") : self.address));
  return json{{"inventory", has}, {"address", address}};
}

/// forbidden: the caller has not shown that it knows the passphrase.
outcome<handed_token> answer_call(unique_fd socket, const waiting_server& self, const interrupt& stop) {
  auto channel = TRY(passphrase_channel::open(std::move(socket), client_stream::side::server, self.key, stop));
  if (!channel.send(self.greeting))
    return fail(fault::forbidden,
                "Refused a connection with a different passphrase. If you mistyped the passphrase, start again");
  auto message = TRY(channel.receive(token_wait));
  if (message.contains("inventory")) {
    auto reply = inventory_reply(self, message);
    TRY(channel.send(reply ? *reply : json{{"error", reply.error().message}}));
  }
  TRY(read_member_token(text_of(message, "token")));
  return handed_token{message, std::move(channel)};
}

outcome<handed_token> wait_for_token(const listener& incoming, const waiting_server& self, const wait_options& options,
                                     const interrupt& stop) {
  auto network = TRY(mdns::open(stop));
  TRY(network.announce("troupe-" + text_of(self.greeting, "id"), address_of_socket(incoming.socket.get())));
  std::cout << "Waiting as " << text_of(self.greeting, "name") << " until `" << options.selector
            << "` selects this server" << std::endl;
  for (bool warned = false;;) {
    TRY(network.wait(incoming.socket.get(), options.until));
    if (options.until && std::chrono::steady_clock::now() >= *options.until)
      return fail(fault::timed_out, "No other server has selected this one in time");
    unique_fd caller{::accept4(incoming.socket.get(), nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK)};
    if (!caller) continue;
    auto handed = answer_call(std::move(caller), self, stop);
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

outcome<std::string> join_when_picked(const server& daemon, json wish, const wait_options& options) {
  auto address = text_of(wish, "server_address");
  TRY(check_can_join(daemon, address));
  auto incoming = TRY(listen_at(host_and_port{split_address(address, "").host, options.port}.text(), options.port));
  auto key = options.key.empty() ? TRY(ask_passphrase(options.selector)) : options.key;
  auto id = TRY(random_letters(id_letters));
  interrupt stop;
  waiting_server self{daemon, address, {{"id", id}, {"name", text_of(wish, "server_name")}}, key};
  auto handed = TRY(wait_for_token(incoming, self, options, stop));
  wish["cluster_token"] = handed.message["token"];
  for (auto* field : {"server_address", "member_config"})
    if (handed.message.contains(field) && !handed.message[field].empty()) wish[field] = handed.message[field];
  auto joined = become_member(daemon.until(stop), std::move(wish));
  // The result stands, also if the caller is no longer there to hear it.
  static_cast<void>(handed.from.send({{"error", joined ? "" : joined.error().message}}));
  return joined;
}

} // namespace troupe

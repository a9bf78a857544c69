#include "cli/cluster/form/candidate.hpp"

#include "cli/base/fields.hpp"
#include "cli/cluster/form/channel.hpp"
#include "cli/cluster/membership.hpp"
#include "cli/http/tls_connection.hpp"
#include "cli/resources/kinds.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <set>
#include <sstream>

namespace troupe {
namespace {

constexpr std::chrono::minutes join_wait{10}; // a new member makes its storage pools
constexpr int revoke_ms_max = 5000;

struct open_call {
  candidate with;
  passphrase_channel channel;
};

outcome<open_call> call_place(const host_and_port& place, const std::string& passphrase, const interrupt& stop) {
  auto socket = connect_tcp({.host = place.host, .port = place.port}, &stop);
  if (!socket) return fail(socket.error().code, "The server is unreachable on TCP port " + place.port);
  auto channel = TRY(passphrase_channel::open(std::move(*socket), client_stream::side::client, passphrase, stop));
  // It answers one caller at a time, and another one may be before us.
  auto greeting = channel.receive(2 * passphrase_channel::short_wait);
  if (!greeting && greeting.error().code == fault::unavailable)
    return fail(fault::forbidden, "The server does not know the passphrase");
  if (!greeting) return tl::unexpected{greeting.error()};
  return open_call{{text_of(*greeting, "id"), text_of(*greeting, "name"), place}, std::move(channel)};
}

outcome<void> hand_over(passphrase_channel& channel, const std::string& token, nlohmann::json settings) {
  settings["token"] = token;
  TRY(channel.send(settings));
  auto result = TRY(channel.receive(join_wait));
  auto problem = text_of(result, "error");
  return problem.empty() ? outcome<void>{} : fail(fault::backend_failed, problem);
}

std::set<size_t> meant_by(const std::vector<candidate>& all, const std::string& word) {
  std::set<size_t> out;
  for (size_t i = 0; i < all.size(); ++i) {
    if (word == std::to_string(i + 1)) return {i};
    if (word == "all" || word == all[i].name) out.insert(i);
  }
  return out;
}

} // namespace

outcome<candidate> greet_candidate(const host_and_port& place, const std::string& passphrase, const interrupt& stop) {
  auto call = TRY(call_place(place, passphrase, stop));
  return call.with;
}

outcome<void> admit_candidate(const server& daemon, const candidate& picked, const std::string& passphrase,
                              const interrupt& stop, const nlohmann::json& settings) {
  auto call = TRY(call_place(picked.place, passphrase, stop));
  if (call.with.id != picked.id) return fail(fault::forbidden, "A different server answers at this address");
  auto made = TRY(invite_member(daemon.until(stop), picked.name));
  auto joined = hand_over(call.channel, made.token, settings);
  // The first error is the one to tell; a token that cannot be revoked expires.
  if (!joined)
    static_cast<void>(daemon.request({.method = "DELETE", .target = made.operation, .timeout_ms = revoke_ms_max}));
  return joined;
}

outcome<nlohmann::json> inspect_candidate(const candidate& picked, const std::vector<std::string>& disks,
                                          const std::string& passphrase, const interrupt& stop) {
  auto call = TRY(call_place(picked.place, passphrase, stop));
  if (call.with.id != picked.id) return fail(fault::forbidden, "A different server answers at this address");
  TRY(call.channel.send({{"inventory", disks}, {"host", picked.place.host}}));
  auto reply = call.channel.receive(join_wait);
  if (!reply && reply.error().code == fault::unavailable)
    return fail(fault::unsupported, "The server has not sent its inventory; its release may be too old for a cloud");
  if (auto problem = reply ? text_of(*reply, "error") : ""; !problem.empty())
    return fail(fault::backend_failed, problem);
  return reply;
}

outcome<std::vector<candidate>> pick_candidates(const std::vector<candidate>& all, std::string line) {
  if (all.empty()) return fail(fault::not_found, "No server has been found yet");
  std::replace(line.begin(), line.end(), ',', ' ');
  std::istringstream words{line};
  std::set<size_t> picked;
  for (std::string word; words >> word;) {
    auto meant = meant_by(all, word);
    if (meant.empty()) return fail(fault::not_found, "\"" + word + "\" is not in the list");
    picked.merge(meant);
  }
  if (picked.empty()) return fail(fault::invalid, "Type numbers, names or \"all\"");
  std::vector<candidate> out;
  std::set<std::string> names;
  for (auto i : picked) {
    if (!names.insert(all[i].name).second)
      return fail(fault::invalid,
                  "Two servers are named " + all[i].name + ": select one by its number, or restart one with --name");
    out.push_back(all[i]);
  }
  return out;
}

} // namespace troupe

#include "net/bgp/bgp.hpp"

#include "messages/config_key.hpp"
#include "messages/try.hpp"
#include "net/small_file.hpp"
#include "runtime/base/host_programs.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <filesystem>
#include <pwd.h>
#include <set>
#include <sys/un.h>

namespace troupe {
namespace {

constexpr std::string_view session_prefix = "peer_";

// BIRD's names have letters, digits and underscores.
std::string session_name(const cidr& address) {
  auto out = ip_text(address);
  std::ranges::replace(out, '.', '_');
  std::ranges::replace(out, ':', 'x');
  return std::string{session_prefix} + out;
}

std::string address_of_session(std::string_view name) {
  std::string out{name.substr(session_prefix.size())};
  std::ranges::replace(out, '_', '.');
  std::ranges::replace(out, 'x', ':');
  return out;
}

// The routes stay in BIRD: there is no protocol that would give them to the kernel.
std::string static_routes(const bgp_server& server, int family) {
  std::string channel = family == AF_INET ? "ipv4" : "ipv6";
  auto out = "protocol static announced_" + channel + " {\n  " + channel + ";\n";
  std::set<std::string> seen;
  for (auto& [prefix, next_hop] : server.prefixes)
    if (auto text = cidr_text(network_of(prefix)); prefix.family == family && seen.insert(text).second)
      out += "  route " + text + " unreachable;\n";
  return out + "}\n";
}

// A session has no local address of the other family, so such prefixes need a configured next hop.
std::string export_filter(const bgp_server& server, int family, int session_family) {
  std::string out = "filter {\n";
  for (auto& [prefix, next_hop] : server.prefixes)
    if (prefix.family == family && next_hop)
      out += "      if net = " + cidr_text(network_of(prefix)) + " then { bgp_next_hop = " + ip_text(*next_hop) +
             "; accept; }\n";
  return out + (family == session_family ? "      accept;\n" : "      reject;\n") + "    }";
}

// Without graceful restart, a peer forgets the prefixes of a dead host when the session ends.
std::string session(const bgp_server& server, const bgp_peer& peer) {
  bool binds =
      server.address.bytes != cidr{}.bytes && server.address.family == peer.address.family && peer.interface.empty();
  auto reach = peer.interface.empty() ? "multihop" : "direct;\n  interface \"" + peer.interface + '"';
  auto out = "protocol bgp " + session_name(peer.address) + " {\n  local " +
             (binds ? ip_text(server.address) + ' ' : "") + "port " + std::to_string(server.port) + " as " +
             std::to_string(server.asn) + ";\n  neighbor " + ip_text(peer.address) + " as " + std::to_string(peer.asn) +
             ";\n  " + reach + ";\n  hold time " + std::to_string(peer.hold_time) +
             ";\n  graceful restart off;\n  connect delay time 1;\n  connect retry time 5;\n  error wait time 1, 30;\n";
  if (binds) out += "  strict bind;\n  free bind;\n";
  if (!peer.password.empty()) out += "  password \"" + peer.password + "\";\n";
  for (int family : {AF_INET, AF_INET6})
    out += std::string{family == AF_INET ? "  ipv4" : "  ipv6"} + " {\n    import none;\n    export " +
           export_filter(server, family, peer.address.family) + ";\n  };\n";
  return out + "}\n";
}

// The last line of a reply starts with four digits and a space. The first line is BIRD's greeting.
bool is_complete_reply(std::string_view text) {
  auto lines = split_nonempty(text, '\n');
  return text.ends_with('\n') && lines.size() > 1 && lines.back().size() > 4 && lines.back()[0] != ' ' &&
         lines.back()[4] == ' ';
}

outcome<std::string> ask_bird(const std::string& dir, std::string_view command) {
  unique_fd socket{::socket(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  sockaddr_un address{.sun_family = AF_UNIX};
  (dir + "/control").copy(address.sun_path, sizeof address.sun_path - 1);
  timeval patience{1, 0};
  for (int option : {SO_RCVTIMEO, SO_SNDTIMEO})
    ::setsockopt(socket.get(), SOL_SOCKET, option, &patience, sizeof patience);
  if (::connect(socket.get(), reinterpret_cast<sockaddr*>(&address), sizeof address) != 0 ||
      ::send(socket.get(), command.data(), command.size(), MSG_NOSIGNAL) < 0)
    return fail_errno(errno, "Cannot reach BIRD");
  std::string out;
  for (char block[4096]; !is_complete_reply(out);) {
    auto got = ::read(socket.get(), block, sizeof block);
    if (got <= 0) return fail(fault::timed_out, "BIRD does not reply");
    out.append(block, static_cast<size_t>(got));
  }
  return out;
}

} // namespace

outcome<std::vector<bgp_peer>> bgp_peers_of(const config_map& config, const std::string& interface) {
  std::vector<bgp_peer> out;
  for (auto& [name, keys] : named_sections(config, "bgp.peers.")) {
    auto address = parse_ip(get(keys, "address"));
    auto asn = parse_number<uint32_t>(get(keys, "asn"));
    if (!address || !asn) continue;
    if (std::ranges::count(out, *address, &bgp_peer::address) > 0)
      return fail(fault::invalid, "Two BGP peers have the address " + ip_text(*address));
    auto& peer =
        out.emplace_back(bgp_peer{.address = *address, .asn = *asn, .password = std::string{get(keys, "password")}});
    parse_into(get(keys, "holdtime"), peer.hold_time);
    if (contains(*parse_cidr("fe80::/10"), *address)) peer.interface = interface;
  }
  return out;
}

std::string bird_config(const bgp_server& server) {
  auto out = "router id " + server.router_id + ";\nprotocol device {}\n" + static_routes(server, AF_INET) +
             static_routes(server, AF_INET6);
  std::set<std::string> seen;
  for (auto& peer : server.peers)
    if (seen.insert(ip_text(peer.address)).second) out += session(server, peer);
  return out;
}

outcome<std::string> find_bird() {
  if (auto path = find_program("bird"); !path.empty()) return path;
  return fail(fault::unsupported, "BGP needs BIRD; install the package bird2");
}

// BIRD reads the file again after it has dropped its privileges.
outcome<bird_files> prepare_bird(const std::string& dir, const bgp_server& server) {
  auto program = TRY(find_bird());
  passwd entry{}, *account = nullptr;
  char buffer[1024];
  if (::getpwnam_r("bird", &entry, buffer, sizeof buffer, &account) != 0 || account == nullptr)
    return fail(fault::unsupported, "The host has no user \"bird\"; reinstall the package bird2");
  std::error_code failed;
  std::filesystem::create_directories(dir, failed);
  if (!failed) std::filesystem::permissions(dir, std::filesystem::perms{0711}, failed);
  if (failed) return fail(fault::backend_failed, "Cannot create " + dir + ": " + failed.message());
  bool changed = TRY(update_file(dir + "/bird.conf", bird_config(server), 0640, entry.pw_gid));
  return bird_files{{program, "-f", "-c", dir + "/bird.conf", "-s", dir + "/control", "-u", "bird", "-g",
                     std::to_string(entry.pw_gid)},
                    changed};
}

// The codes from 0003 to 0005 mean that it has taken the file.
outcome<void> reconfigure_bird(const std::string& dir) {
  auto reply = TRY(ask_bird(dir, "configure\n"));
  auto last = split_nonempty(reply, '\n').back();
  if (has_word("0003 0004 0005", last.substr(0, 4))) return {};
  return fail(fault::invalid,
              "BIRD has refused its configuration, and announces what it had before: " + std::string{last.substr(5)});
}

// A line of the reply: "1002-peer_10_0_0_1 BGP --- up 12:00:00.000 Established"
outcome<config_map> bgp_session_states(const std::string& dir) {
  auto reply = TRY(ask_bird(dir, "show protocols\n"));
  config_map out;
  for (auto line : split(reply, '\n')) {
    auto words = split_nonempty(line.substr(std::min(line.find(session_prefix), line.size())), ' ');
    if (words.size() > 3)
      out[address_of_session(words[0])] =
          words.size() > 5 ? joined(std::vector(words.begin() + 5, words.end()), " ") : std::string{words[3]};
  }
  return out;
}

} // namespace troupe

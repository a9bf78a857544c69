#include "cli/cluster/form/mdns.hpp"

#include "cli/base/interrupt.hpp"

#include <array>
#include <avahi-common/error.h>
#include <avahi-common/simple-watch.h>
#include <avahi-core/core.h>
#include <avahi-core/log.h>
#include <avahi-core/lookup.h>
#include <avahi-core/publish.h>
#include <net/if.h>
#include <set>
#include <utility>

namespace troupe {

struct mdns::state {
  const interrupt* stop = nullptr;
  std::unique_ptr<AvahiSimplePoll, decltype(&avahi_simple_poll_free)> loop{avahi_simple_poll_new(),
                                                                           avahi_simple_poll_free};
  std::set<std::string> seen;
  std::vector<host_and_port> found;
  size_t resolvers = 0;
  bool woken = false;
  std::unique_ptr<AvahiServer, decltype(&avahi_server_free)> responder{nullptr, avahi_server_free}; // owns all lookups
};

namespace {

constexpr const char* service_type = "_troupe-join._tcp";
constexpr size_t findings_max = 1024;

tl::unexpected<error> mdns_failure(int code) {
  return fail(fault::backend_failed, std::string{"Multicast DNS does not work here: "} + avahi_strerror(code));
}

void on_resolved(AvahiSServiceResolver*, AvahiIfIndex, AvahiProtocol, AvahiResolverEvent event, const char* name,
                 const char*, const char*, const char*, const AvahiAddress* address, uint16_t port, AvahiStringList*,
                 AvahiLookupResultFlags, void* data) {
  auto& me = *static_cast<mdns::state*>(data);
  if (event != AVAHI_RESOLVER_FOUND || me.seen.size() >= findings_max) return;
  std::array<char, AVAHI_ADDRESS_STR_MAX> host{};
  avahi_address_snprint(host.data(), host.size(), address);
  host_and_port place{host.data(), std::to_string(port)};
  if (me.seen.insert(place.text() + " " + name).second) me.found.push_back(place);
}

void on_browsed(AvahiSServiceBrowser*, AvahiIfIndex interface, AvahiProtocol protocol, AvahiBrowserEvent event,
                const char* name, const char* type, const char* domain, AvahiLookupResultFlags, void* data) {
  auto& me = *static_cast<mdns::state*>(data);
  if (event != AVAHI_BROWSER_NEW || ++me.resolvers > findings_max) return;
  avahi_s_service_resolver_new(me.responder.get(), interface, protocol, name, type, domain, protocol,
                               AVAHI_LOOKUP_NO_TXT, on_resolved, data);
}

AvahiWatch* wake_on_input(mdns::state& me, int fd) {
  auto* loop = avahi_simple_poll_get(me.loop.get());
  auto wake = [](AvahiWatch*, int, AvahiWatchEvent, void* data) { static_cast<mdns::state*>(data)->woken = true; };
  return loop->watch_new(loop, fd, AVAHI_WATCH_IN, wake, &me);
}

/// IPv4 goes before IPv6 on a link that has both. Else the faster answer would decide which one the cluster uses.
std::vector<host_address> addresses_to_announce(const host_and_port& bound) {
  auto all = host_addresses();
  auto is_v6 = [](const host_address& own) { return own.ip.find(':') != std::string::npos; };
  std::set<std::string> with_v4;
  for (auto& own : all)
    if (!is_v6(own)) with_v4.insert(own.interface);
  std::erase_if(all, [&](auto& own) {
    return bound.is_wildcard() ? is_v6(own) && with_v4.contains(own.interface) : own.ip != bound.host;
  });
  return all;
}

/// Each address is told on its own link only. Reverse records are left to the host's own responder.
bool publish_address(AvahiServer* responder, const std::string& host, const host_address& own) {
  AvahiAddress address{};
  auto interface = static_cast<AvahiIfIndex>(::if_nametoindex(own.interface.c_str()));
  auto flags = static_cast<AvahiPublishFlags>(AVAHI_PUBLISH_NO_REVERSE | AVAHI_PUBLISH_NO_PROBE);
  return avahi_address_parse(own.ip.c_str(), AVAHI_PROTO_UNSPEC, &address) &&
         avahi_server_add_address(responder, nullptr, interface, address.proto, flags, host.c_str(), &address) ==
             AVAHI_OK;
}

} // namespace

outcome<mdns> mdns::open(const interrupt& stop) {
  avahi_set_log_function([](AvahiLogLevel, const char*) {}); // it would tell of every interface on stderr
  auto me = std::make_shared<state>();
  if (!me->loop) return mdns_failure(AVAHI_ERR_NO_MEMORY);
  me->stop = &stop;
  AvahiServerConfig config;
  avahi_server_config_init(&config);
  // The host's name belongs to the host's own responder.
  config.publish_hinfo = config.publish_addresses = config.publish_workstation = config.publish_domain = 0;
  int problem = AVAHI_OK;
  me->responder.reset(avahi_server_new(avahi_simple_poll_get(me->loop.get()), &config, nullptr, nullptr, &problem));
  avahi_server_config_free(&config);
  if (!me->responder) return mdns_failure(problem);
  wake_on_input(*me, stop.fd());
  return mdns{std::move(me)};
}

outcome<void> mdns::announce(const std::string& id, const host_and_port& bound) {
  auto* responder = state_->responder.get();
  auto host = id + ".local";
  bool published = false;
  for (auto& own : addresses_to_announce(bound)) published |= publish_address(responder, host, own);
  if (!published) return fail(fault::wrong_state, "This server has no address that other servers can reach");
  int problem = avahi_server_add_service_strlst(responder, nullptr, AVAHI_IF_UNSPEC, AVAHI_PROTO_UNSPEC, {}, id.c_str(),
                                                service_type, nullptr, host.c_str(),
                                                static_cast<uint16_t>(std::stoi(bound.port)), nullptr);
  return problem == AVAHI_OK ? outcome<void>{} : mdns_failure(problem);
}

outcome<void> mdns::browse() {
  auto* responder = state_->responder.get();
  auto* browser = avahi_s_service_browser_new(responder, AVAHI_IF_UNSPEC, AVAHI_PROTO_UNSPEC, service_type, nullptr, {},
                                              on_browsed, state_.get());
  return browser ? outcome<void>{} : mdns_failure(avahi_server_errno(responder));
}

outcome<std::vector<host_and_port>> mdns::wait(int fd, std::optional<std::chrono::steady_clock::time_point> until) {
  auto& me = *state_;
  auto* watch = fd < 0 ? nullptr : wake_on_input(me, fd);
  bool works = true;
  auto left_ms = [&] {
    if (!until) return -1;
    auto left = std::chrono::ceil<std::chrono::milliseconds>(*until - std::chrono::steady_clock::now()).count();
    return static_cast<int>(std::clamp<int64_t>(left, 0, INT32_MAX));
  };
  for (me.woken = false; works && !me.woken && me.found.empty() && left_ms() != 0;)
    works = avahi_simple_poll_iterate(me.loop.get(), left_ms()) == 0;
  if (watch) avahi_simple_poll_get(me.loop.get())->watch_free(watch);
  if (!works) return mdns_failure(AVAHI_ERR_OS);
  if (auto going = me.stop->check(); !going) return tl::unexpected{going.error()};
  return std::exchange(me.found, {});
}

} // namespace troupe

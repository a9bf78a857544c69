#include "gateway/trust/tls_listeners.hpp"

#include "actors/config/server_keys.hpp"
#include "actors/messaging/ask.hpp"
#include "actors/operations/saga.hpp"
#include "actors/records/members.hpp"
#include "actors/records/names.hpp"
#include "actors/storage/pools.hpp"
#include "gateway/http/certificate_authority.hpp"
#include "gateway/trust/server_certificate.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <caf/event_based_actor.hpp>
#include <sys/stat.h>

namespace troupe {
namespace {

constexpr std::string_view member_keys[] = {"cluster.https_address", "cluster.migration_address"}; // also serve HTTPS
constexpr std::string_view proxy_key = "core.https_trusted_proxy";

struct door_row {
  std::string_view key;
  uint16_t port; // of an address that names none
};
constexpr door_row door_rows[tls_doors] = {{"core.https_address", default_https_port},
                                           {"core.bus_address", default_bus_port},
                                           {"core.metrics_address", default_metrics_port}};

bool contains(const std::vector<listen_address>& list, const listen_address& one) {
  return std::any_of(list.begin(), list.end(), [&](auto& each) { return each.text == one.text; });
}

bool same_authority(const tls_identity* a, const tls_identity* b) {
  auto *left = a ? a->authority() : nullptr, *right = b ? b->authority() : nullptr;
  return left && right ? *left == *right : left == right;
}

std::optional<key_pair> recorded_pair(const snapshot& records, table where, std::string_view key) {
  auto record = load<schema::KeyPair>(records, where, key);
  if (!record) return std::nullopt;
  return record->read([](auto pair) { return key_pair{text(pair.getCertificate()), text(pair.getKey())}; });
}

// The first member's own certificate is the cluster's. Clients must not take it for the cluster after it has left.
outcome<void> retire_cluster_certificate(const snapshot& records, const std::string& directory) {
  auto former = records.get(table::meta, former_certificate_key);
  auto path = directory + "/server.crt";
  if (!former || is_clustered(records) || read_whole_file(path).value_or("") != *former) return {};
  if (::unlink(path.c_str()) != 0) return fail_errno(errno, "Cannot remove " + path);
  return {};
}

std::string cluster_keys_in(const snapshot& records) {
  return cluster_certificate(records).append(records.get(table::meta, own_pair_key).value_or(""));
}

} // namespace

void tls_listeners::open(tls_door which, make_server make) {
  std::lock_guard guard{lock_};
  at(which).make = std::move(make);
}

void tls_listeners::close(tls_door which) {
  std::lock_guard guard{lock_};
  at(which) = {};
  publish();
}

void tls_listeners::cut_also(http_server* local) {
  std::lock_guard guard{lock_};
  local_ = local;
}

outcome<void> tls_listeners::serve_former_socket() {
  std::lock_guard guard{lock_};
  auto line = read_whole_file(with_.dir.path + "/former-socket").value_or("");
  auto group = parse_number<gid_t>(line.substr(0, line.find(' ')));
  std::string path{group ? trimmed(std::string_view{line}.substr(line.find(' ') + 1)) : ""};
  if (!local_ || path == former_socket_) return {};
  if (!former_socket_.empty()) local_->stop_listening(std::exchange(former_socket_, ""));
  if (path.empty()) return {};
  mkdir(path.substr(0, path.rfind('/')).c_str(), 0711); // it may be in /run, or have gone with LXD's package
  TRY(local_->listen_unix(path, 0660));
  former_socket_ = path;
  return lchown(path.c_str(), 0, *group) == 0 ? outcome<void>{}
                                              : fail_errno(errno, "Cannot change the group of " + path);
}

outcome<void> tls_listeners::load_identity() {
  TRY(retire_cluster_certificate(with_.db.read(), with_.dir.path));
  auto pair = load_or_make_server_certificate(with_.dir.path, with_.server_name);
  if (!pair) return tl::unexpected{pair.error()};
  auto authority = certificate_authority::load(with_.dir.path);
  if (!authority) return tl::unexpected{authority.error()};
  auto records = with_.db.read();
  if (!server_text(records, "acme.domain").empty() && server_flag(records, "acme.agree_tos"))
    *pair = load_acme_certificate(with_.dir.path).value_or(*pair);
  auto shown = recorded_pair(records, table::cluster_facts, cluster_pair_key).value_or(*pair);
  auto own = recorded_pair(records, table::meta, own_pair_key);
  auto for_members = own ? tls_identity::make(own->certificate, own->key, nullptr) : nullptr;
  auto made =
      for_members ? tls_identity::make(shown.certificate, shown.key, std::move(*authority), *for_members) : for_members;
  if (!made) return tl::unexpected{made.error()};
  identity_ = std::move(*made);
  cluster_keys_ = cluster_keys_in(records);
  publish();
  return {};
}

outcome<std::shared_ptr<const tls_identity>> tls_listeners::identity() {
  std::lock_guard guard{lock_};
  if (!identity_)
    if (auto done = load_identity(); !done) return tl::unexpected{done.error()};
  return identity_;
}

tls_listeners::facts tls_listeners::present() const {
  std::lock_guard guard{present_lock_};
  return present_;
}

void tls_listeners::publish() {
  facts now{identity_, at(tls_door::https).now};
  std::lock_guard guard{present_lock_};
  present_ = std::move(now);
}

outcome<void> tls_listeners::begin(door& one) {
  if (!one.make) return fail(fault::wrong_state, "The daemon is stopping");
  if (!identity_)
    if (auto done = load_identity(); !done) return done;
  if (one.server) return {};
  one.server = one.make();
  one.server->use_identity(identity_);
  one.server->trust_proxies(words_of(server_text(with_.db.read(), proxy_key)));
  return {};
}

outcome<void> tls_listeners::add(door& to, const std::vector<listen_address>& wanted) {
  if (wanted.empty()) return {};
  if (auto begun = begin(to); !begun) return begun;
  auto before = to.now;
  for (auto& one : wanted) {
    if (contains(to.now, one)) continue;
    if (auto done = to.server->listen_tls(one); !done) {
      for (auto& added : to.now)
        if (!contains(before, added)) to.server->stop_listening(added.text);
      to.now = std::move(before);
      return done;
    }
    to.now.push_back(one);
  }
  return {};
}

outcome<void> tls_listeners::listen(std::string_view key, const std::string& addresses) {
  if (std::ranges::count(member_keys, key) > 0) key = door_rows[0].key;
  auto row = std::find_if(std::begin(door_rows), std::end(door_rows), [&](auto& each) { return each.key == key; });
  if (row == std::end(door_rows)) return fail(fault::internal, "Nothing listens at " + std::string{key});
  auto wanted = parse_listen_addresses(addresses, row->port);
  if (!wanted) return tl::unexpected{wanted.error()};
  std::lock_guard guard{lock_};
  auto done = add(doors_[static_cast<size_t>(row - door_rows)], *wanted);
  publish();
  return done;
}

void tls_listeners::apply(door& to, const std::vector<listen_address>& wanted) {
  for (auto& one : wanted)
    if (auto done = add(to, {one}); !done)
      log().error("{}{}", done.error().message,
                  add(to, {{one.socket, one.text, true}}) ? "; it is served when the host gets it" : "");
  if (!to.server) return;
  std::erase_if(to.now, [&](const listen_address& one) {
    bool old = !contains(wanted, one);
    if (old) to.server->stop_listening(one.text);
    return old;
  });
  to.server->trust_proxies(words_of(server_text(with_.db.read(), proxy_key)));
}

void tls_listeners::apply() {
  std::lock_guard guard{lock_};
  auto records = with_.db.read();
  if (cluster_keys_ != cluster_keys_in(records))
    if (auto done = renew_identity(); !done) log().error("{}", done.error().message);
  for (size_t i = 0; i < tls_doors; ++i) {
    std::vector<listen_address> wanted; // the keys may name an address twice
    for (auto key : {door_rows[i].key, member_keys[0], member_keys[1]})
      if (auto more = parse_listen_addresses(server_text(records, key), door_rows[i].port);
          more && (i == 0 || key == door_rows[i].key))
        wanted.insert(wanted.end(), more->begin(), more->end());
    if (doors_[i].make) apply(doors_[i], wanted);
  }
  publish();
}

outcome<void> tls_listeners::reload() {
  std::lock_guard guard{lock_};
  return renew_identity();
}

outcome<void> tls_listeners::renew_identity() {
  if (!identity_) return {}; // nobody needs one yet
  auto before = identity_;
  if (auto done = load_identity(); !done) return done;
  for (auto& one : doors_)
    if (one.server) one.server->use_identity(identity_);
  bool same = same_authority(before.get(), identity_.get());
  if (!same) cut([](const http_peer& peer) { return !peer.address.empty(); }); // all but plain unix sockets
  return {};
}

void tls_listeners::disconnect(const std::function<bool(const http_peer&)>& whom) {
  std::lock_guard guard{lock_};
  cut(whom);
}

void tls_listeners::cut(const std::function<bool(const http_peer&)>& whom) {
  for (auto& one : doors_)
    if (one.server) one.server->disconnect(whom);
  if (local_) local_->disconnect(whom);
}

} // namespace troupe

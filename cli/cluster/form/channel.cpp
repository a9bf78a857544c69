#include "cli/cluster/form/channel.hpp"

#include "messages/json_text.hpp"

#include <cstdio>
#include <nlohmann/json.hpp>
#include <openssl/ssl.h>

namespace troupe {

using nlohmann::json;

namespace {

constexpr const char* key_identity = "troupe-form-1";
constexpr size_t message_bytes_max = 1 << 20;

unsigned copy_key(SSL* tls, unsigned char* into, unsigned room) {
  auto& key = *static_cast<const std::string*>(SSL_CTX_get_app_data(SSL_get_SSL_CTX(tls)));
  return key.size() > room ? 0 : static_cast<unsigned>(key.copy(reinterpret_cast<char*>(into), room));
}

unsigned offer_key(SSL* tls, const char*, char* identity, unsigned identity_room, unsigned char* key, unsigned room) {
  std::snprintf(identity, identity_room, "%s", key_identity);
  return copy_key(tls, key, room);
}

unsigned find_key(SSL* tls, const char* identity, unsigned char* key, unsigned room) {
  return identity && std::string_view{identity} == key_identity ? copy_key(tls, key, room) : 0;
}

bool accept_only_key(SSL_CTX* context, client_stream::side ours, std::string& key) {
  SSL_CTX_set_psk_client_callback(context, offer_key);
  SSL_CTX_set_psk_server_callback(context, find_key);
  // TLS lets a server pass over the key and show a certificate instead. Our server has none, and our client takes none.
  if (ours == client_stream::side::client)
    SSL_CTX_set_verify(context, SSL_VERIFY_PEER, [](int, X509_STORE_CTX*) { return 0; });
  return SSL_CTX_set_app_data(context, &key) == 1 && SSL_CTX_set_min_proto_version(context, TLS1_3_VERSION) == 1 &&
         SSL_CTX_set_ciphersuites(context, "TLS_AES_128_GCM_SHA256") == 1 && // such keys go with SHA-256 only
         SSL_CTX_set_num_tickets(context, 0) == 1;
}

} // namespace

outcome<passphrase_channel> passphrase_channel::open(unique_fd socket, client_stream::side ours,
                                                     const std::string& passphrase, const interrupt& stop) {
  auto key = std::make_unique<std::string>(passphrase);
  std::unique_ptr<SSL_CTX, decltype(&SSL_CTX_free)> context{SSL_CTX_new(TLS_method()), SSL_CTX_free};
  if (!context || !accept_only_key(context.get(), ours, *key)) return fail(fault::internal, "Cannot set up TLS");
  return passphrase_channel{std::move(key), client_stream{std::move(socket), context.get(), stop, ours}};
}

outcome<void> passphrase_channel::send(const json& message) {
  return stream_.write(dump_json(message) + '\n', std::chrono::steady_clock::now() + short_wait);
}

outcome<json> passphrase_channel::receive(std::chrono::seconds patience) {
  auto until = std::chrono::steady_clock::now() + patience;
  std::string line;
  for (char next = 0; next != '\n' && line.size() < message_bytes_max; line += next) {
    auto got = stream_.read(&next, 1, until);
    if (!got && got.error().code == fault::timed_out) return fail(fault::timed_out, "The peer does not answer");
    if (!got) return tl::unexpected{got.error()};
    if (*got == 0) return fail(fault::unavailable, "The peer closed the connection");
  }
  auto message = try_parse_json(line);
  if (!message.is_object()) return fail(fault::invalid, "The peer sent an invalid message");
  return message;
}

} // namespace troupe

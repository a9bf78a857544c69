#include "cli/base/interrupt.hpp"
#include "cli/base/self_signed.hpp"
#include "cli/cluster/form/candidate.hpp"
#include "cli/cluster/form/channel.hpp"
#include "cli/cluster/form/passphrase.hpp"
#include "tests/support/scratch.hpp"

#include <future>
#include <nlohmann/json.hpp>
#include <openssl/ssl.h>
#include <sys/socket.h>

using namespace troupe;
using namespace troupe::test;
using nlohmann::json;

namespace {

/// Whether a caller with the passphrase "right" hears a message from the other end of its connection.
bool hears(const std::function<void(unique_fd, const interrupt&)>& other_end) {
  std::signal(SIGPIPE, SIG_IGN);
  interrupt stop;
  int ends[2];
  REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0, ends) == 0);
  auto other = std::async(std::launch::async, [&] { other_end(unique_fd{ends[1]}, stop); });
  auto caller = passphrase_channel::open(unique_fd{ends[0]}, client_stream::side::client, "right", stop);
  return caller.value().receive(passphrase_channel::short_wait).has_value();
}

} // namespace

TEST_CASE("a passphrase is read as people type it", "[cli][form]") {
  auto made = make_passphrase().value();
  CHECK(read_passphrase(made) == made);
  CHECK(make_passphrase().value() != made);
  CHECK(read_passphrase(" 7KQ2 m9xdO4hv-tw3e-b8Il\r") == "7kq2-m9xd-04hv-tw3e-b811");
  for (auto* wrong : {"", "7kq2-m9xd-04hv-tw3e", "7kq2-m9xd-04hv-tw3e-b8z!"}) CHECK(read_passphrase(wrong).empty());
}

TEST_CASE("nothing passes between ends with different passphrases", "[cli][form]") {
  std::string theirs = GENERATE("right", "wrong");
  bool sent = false;
  bool heard = hears([&](unique_fd socket, const interrupt& stop) {
    sent = passphrase_channel::open(std::move(socket), client_stream::side::server, theirs, stop)
               ->send(json::object())
               .has_value();
  });
  CHECK(heard == (theirs == "right"));
  CHECK(sent == heard);
}

TEST_CASE("a certificate does not replace the passphrase", "[cli][form]") {
  scratch folder;
  REQUIRE(write_self_signed(folder.path, "other", {"other", "other", "serverAuth", ""}));
  std::unique_ptr<SSL_CTX, decltype(&SSL_CTX_free)> tls{SSL_CTX_new(TLS_server_method()), SSL_CTX_free};
  REQUIRE(SSL_CTX_use_certificate_chain_file(tls.get(), (folder / "other.crt").c_str()) == 1);
  REQUIRE(SSL_CTX_use_PrivateKey_file(tls.get(), (folder / "other.key").c_str(), SSL_FILETYPE_PEM) == 1);
  CHECK_FALSE(hears([&](unique_fd socket, const interrupt& stop) {
    auto until = std::chrono::steady_clock::now() + passphrase_channel::short_wait;
    static_cast<void>(client_stream{std::move(socket), tls.get(), stop}.write("{}\n", until));
  }));
}

TEST_CASE("servers are picked by number or name", "[cli][form]") {
  std::vector<candidate> all{{"a", "m2"}, {"b", "twin"}, {"c", "twin"}};
  auto ids = [&](const char* line) {
    std::string out;
    for (auto& one : pick_candidates(all, line).value_or(std::vector<candidate>{{"refused"}})) out += one.id;
    return out;
  };
  CHECK(ids("3, m2 1") == "ac");
  for (auto* wrong : {"", "0", "1 4", "twin", "all"}) CHECK(ids(wrong) == "refused");
  all.pop_back();
  CHECK(ids("all") == "ab");
}

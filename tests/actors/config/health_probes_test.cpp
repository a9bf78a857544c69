#include "actors/config/health_probes.hpp"
#include "tests/support/catch.hpp"

namespace troupe {

TEST_CASE("the target of a probe is read as people write it") {
  auto shown = [](const outcome<network_probe>& it) {
    return it ? it->address + ' ' + std::to_string(it->port) + ' ' + it->request.substr(0, it->request.find(" HTTP"))
              : "refused";
  };
  for (const auto* value : {"80", " 80\n", ":80", "LocalHost:80", "127.0.0.1:80"})
    CHECK(shown(parse_tcp_probe(value)) == "127.0.0.1 80 ");
  for (const auto* value : {"0", "65536", "http", "db:80", "::1", "10.0.0.0/8:80", "80,443"})
    CHECK_FALSE(parse_tcp_probe(value));
  CHECK(shown(parse_http_probe("HTTP://localhost")) == "127.0.0.1 80 GET /");
  CHECK(shown(parse_http_probe("http://[::1]?a=b#c")) == "::1 80 GET /?a=b");
  CHECK(shown(parse_http_probe("http://[::1]:81/a:b")) == "::1 81 GET /a:b");
  for (const auto* value :
       {"https://localhost/", "/ready", "http://localhost/a b", "http://localhost/\r\nX: y", "http://u:p@localhost/"})
    CHECK_FALSE(parse_http_probe(value));
}

TEST_CASE("an HTTP probe passes with the statuses 200 to 399") {
  for (const auto* reply : {"HTTP/1.1 200 OK\r\n", "HTTP/1.0 302"}) CHECK(check_http_reply(reply));
  for (const auto* reply : {"", "HTTP/", "HTTP/1.1 ", "HTTP/1.1 404 No", "HTTP/1.1 101", "SSH-2.0 200"})
    CHECK_FALSE(check_http_reply(reply));
}

} // namespace troupe

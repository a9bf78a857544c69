#include "backends/web/module/proxy_exemptions.hpp"
#include "tests/support/catch.hpp"

using namespace troupe;

TEST_CASE("loopback and listed hosts are reached without a proxy") {
  for (auto* host : {"localhost", "LOCALHOST.", "127.0.0.1", "127.9.8.7", "[::1]", "[::ffff:127.0.0.1]"})
    CHECK(is_exempt_from_proxy(host, ""));
  const std::string listed = "example.org:8443, 10.1.0.0/17,192.0.2.1:80 [fd00::1]:443,fd00:1::/32,fd00::2,10.9.0.0/x";
  for (auto* host :
       {"example.org", "a.Example.org", "10.1.127.1", "192.0.2.1", "[fd00::1]", "[fd00:1::5]", "[fd00::2]"})
    CHECK(is_exempt_from_proxy(host, listed));
  for (auto* host : {"anexample.org", "10.1.128.1", "192.0.2.11", "[fd00::3]", "10.9.0.0", "127.0.0.1.example.com", ""})
    CHECK_FALSE(is_exempt_from_proxy(host, listed));
  CHECK(is_exempt_from_proxy("example.com", "*"));
}

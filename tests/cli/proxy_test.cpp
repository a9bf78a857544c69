#include "cli/http/proxy_settings.hpp"
#include "tests/support/catch.hpp"

using namespace troupe;

TEST_CASE("a proxy's URL is read in its usual spellings", "[cli][proxy]") {
  auto [typed, meant] = GENERATE(table<std::string, std::string>({
      {"http://proxy.example:3128/", "http://proxy.example:3128"},
      {"proxy.example:3128", "http://proxy.example:3128"},
      {"HTTP://proxy.example", "http://proxy.example:80"},
      {"http://[fd00::1]:3128", "http://[fd00::1]:3128"},
      {"http://user:secret@proxy.example:8080", "http://proxy.example:8080"},
      {"socks5h://proxy.example", "socks5://proxy.example:1080"},
  }));
  CHECK(parse_proxy(typed).value().text() == meant);
}

TEST_CASE("a proxy's credentials are decoded, and not repeated in errors", "[cli][proxy]") {
  auto proxy = parse_proxy("http://a%5Cb:p@s:s%2f@proxy.example:3128").value();
  CHECK(proxy.user == "a\\b");
  CHECK(proxy.password == "p@s:s/");
  for (auto* bad : {"https://a:secret@proxy.example", "http://a:secret@", "http://a:secret@proxy.example:port"}) {
    auto read = parse_proxy(bad);
    REQUIRE_FALSE(read);
    CHECK_THAT(read.error().message, has_text("HTTPS_PROXY") && !has_text("secret"));
  }
}

TEST_CASE("the loopback and the hosts of NO_PROXY are reached directly", "[cli][proxy]") {
  constexpr auto list = "Example.org, .example.net,*.example.com,lab:8443,,192.0.2.0/25,[fd00::1]:8443,fd01::/16";
  for (auto* host : {"localhost", "127.0.0.2", "::1", "example.org", "a.EXAMPLE.org", "example.net", "a.example.net",
                     "a.example.com", "lab", "192.0.2.127", "fd00:0::1", "fd01::5"}) {
    CAPTURE(host);
    CHECK(bypasses_proxy(host, list));
  }
  for (auto* host : {"badexample.org", "example.org.test", "192.0.2.128", "fd00::2", "lab2"}) {
    CAPTURE(host);
    CHECK_FALSE(bypasses_proxy(host, list));
    CHECK_FALSE(bypasses_proxy(host, ""));
    CHECK(bypasses_proxy(host, "*"));
  }
}

#include "runtime/base/certificate.hpp"
#include "runtime/base/encoding.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/sha256.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"
#include "tests/support/catch.hpp"

#include <ctime>
#include <sys/mman.h>

using namespace troupe;
using views = std::vector<std::string_view>;

TEST_CASE("case and white space are ASCII only") {
  CHECK(lower("aZ-\xc3\x84") == "az-\xc3\x84");
  CHECK(upper("aZ-\xc3\xa4") == "AZ-\xc3\xa4");
  CHECK(trimmed(" \ta b\r\n") == "a b");
  CHECK(trimmed(" \ta ", " ") == "\ta");
  CHECK(trimmed("  ").empty());
}

TEST_CASE("split keeps empty parts, and joined restores the text") {
  CHECK(split("", ',').empty());
  CHECK(split(",a,,b,", ',') == views{"", "a", "", "b", ""});
  CHECK(split_nonempty(",a,,b,", ',') == views{"a", "b"});
  CHECK(words_of(" a b , ,c") == std::vector<std::string>{"a b", "", "c"});
  CHECK(joined(split(",a,,b,", ','), ",") == ",a,,b,");
}

TEST_CASE("a number is the whole text and fits its type") {
  CHECK(parse_number<uint8_t>("255") == 255);
  CHECK(parse_number<uint8_t>("fF", 16) == 255);
  CHECK(parse_number<int>("-7") == -7);
  for (auto bad : {"", "256", "-1", "+1", " 1", "1 ", "1x", "0x1"}) CHECK_FALSE(parse_number<uint8_t>(bad));
  int value = 3;
  CHECK_FALSE(parse_into("4x", value));
  CHECK(value == 3);
}

TEST_CASE("the encodings match RFC 4648 and refuse malformed input") {
  const std::pair<std::string, std::string> vectors[] = {
      {"", ""},        {"f", "Zg=="},          {"fo", "Zm8="},
      {"foo", "Zm9v"}, {"foobar", "Zm9vYmFy"}, {"\xff\xfe\xfd\xfc", "//79/A=="}};
  for (auto& [bytes, text] : vectors) {
    CHECK(to_base64(bytes) == text);
    CHECK(from_base64(text) == bytes);
    CHECK(from_base64url(to_base64url(bytes)) == bytes);
    CHECK(from_hex(upper(to_hex(bytes))) == bytes);
  }
  CHECK(to_base64url("\xff\xfe\xfd\xfc") == "__79_A");
  CHECK(to_hex("\x01\xaf") == "01af");
  for (auto bad : {"Zg", "Z===", "====", "Zg==Zg==", "Zm 9", "__79"}) CHECK_FALSE(from_base64(bad));
  for (auto bad : {"a", "ab=", "a+b/", "ab cd", "AB"}) CHECK_FALSE(from_base64url(bad));
  for (auto bad : {"a", "0g", "0 "}) CHECK_FALSE(from_hex(bad));
}

TEST_CASE("files are written, read and hashed whole") {
  unique_fd file{memfd_create("test", MFD_CLOEXEC)};
  auto content = random_bytes(600'000);
  REQUIRE(write_all(file.get(), content, "a"));
  REQUIRE(write_all(file.get(), "xy", "a", 5));
  content.replace(5, 2, "xy");
  CHECK(read_whole_file("/proc/self/fd/" + std::to_string(file.get())) == content);
  sha256_sum sum;
  REQUIRE(sum.add_file(file.get(), "a"));
  CHECK(sum.hex() == sha256_hex(content));
  CHECK(write_all(-1, "x", "a").error().message == "Cannot write a: Bad file descriptor");
  CHECK(read_whole_file("/proc/self/none").error().code == fault::not_found);
}

TEST_CASE("a hash and the UUID derived from it are stable") {
  CHECK(sha256_hex("abc") == "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad");
  CHECK(uuid_of("abc") == "ba7816bf-8f01-8fea-8141-40de5dae2223");
}

TEST_CASE("a self-signed certificate has the requested names, usage and lifetime") {
  certificate_options options{std::string(70, 'n'), "", "clientAuth", "DNS:a.example,IP:::1"};
  options.valid_from = -300;
  options.valid_until = 60;
  auto parsed = parse_certificate(make_self_signed(options).value().certificate).value();
  CHECK(parsed.common_name == std::string(64, 'n'));
  CHECK(parsed.dns_names == std::vector<std::string>{"a.example"});
  CHECK(judge_client_certificate(parsed, std::time(nullptr) - 200));
  CHECK_FALSE(judge_client_certificate(parsed, std::time(nullptr) + 100));
  CHECK(decode_certificate(to_base64(parsed.der).insert(64, "\r\n")).value().fingerprint == parsed.fingerprint);

  auto server = make_self_signed({"s", "Troupe", "serverAuth", "", "digitalSignature", "P-384", "SHA384"});
  CHECK_FALSE(parse_certificate(server.value().certificate).value().for_clients);
  CHECK_FALSE(make_self_signed({"s", "", "no such usage", ""}));
}

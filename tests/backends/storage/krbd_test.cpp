#include "backends/storage/ceph/krbd_request.hpp"
#include "tests/support/catch.hpp"

using namespace troupe;

namespace {

const auto two_protocols = nlohmann::json::parse(R"({"mons": [
  {"public_addrs": {"addrvec": [{"type": "v2", "addr": "10.0.0.1:3300"}, {"type": "v1", "addr": "10.0.0.1:6789"}]}},
  {"public_addrs": {"addrvec": [{"type": "v2", "addr": "[fd00::2]:3300"}, {"type": "v1", "addr": "[fd00::2]:6789"}]}}]})");
const auto only_v2 =
    nlohmann::json::parse(R"({"mons": [{"public_addrs": {"addrvec": [{"type": "v2", "addr": "10.0.0.1:3300"}]}}]})");

std::string krbd_text(const nlohmann::json& monitors, const std::string& options, const std::string& name = "disk") {
  auto text = krbd_request(monitors, {"admin", "pool", name, "k", options});
  return text ? *text : text.error().message;
}

} // namespace

TEST_CASE("the kernel gets the monitors' addresses of the chosen protocol", "[storage]") {
  CHECK(krbd_text(two_protocols, "") == "10.0.0.1:6789,[fd00::2]:6789 noshare,name=admin,key=k pool disk -");
  CHECK(krbd_text(two_protocols, "ms_mode=legacy").starts_with("10.0.0.1:6789,"));
  CHECK(krbd_text(two_protocols, "noudev, ms_mode=secure,share,queue_depth=64") ==
        "10.0.0.1:3300,[fd00::2]:3300 ms_mode=secure,queue_depth=64,noshare,name=admin,key=k pool disk -");
  CHECK(krbd_text(only_v2, "") == "10.0.0.1:3300 ms_mode=prefer-crc,noshare,name=admin,key=k pool disk -");
  CHECK(krbd_text(only_v2, "ms_mode=legacy").starts_with("no monitor has an address"));
  CHECK(krbd_request(only_v2, {"admin", "pool", "disk"}) ==
        "10.0.0.1:3300 ms_mode=prefer-crc,noshare,name=admin pool disk -");
}

TEST_CASE("a name cannot add a word to the kernel's request", "[storage]") {
  for (auto name : {"disk snapshot", "disk\tsnapshot", "disk\n", ""})
    CHECK(krbd_text(two_protocols, "", name).starts_with("the kernel takes no name"));
}

TEST_CASE("a user's key is found in a keyring", "[storage]") {
  constexpr std::string_view keyring =
      "# keys\r\n[client.admin2]\r\n\tkey = AAAA\r\n[ client.admin ] ; own\r\n\tcaps mon = \"allow *\"\r\n"
      "\tkey=\"AQ+/==\" # current\r\n;key = BBBB\r\n[client.last]\nkey = CC==";
  CHECK(key_in_keyring(keyring, "client.admin") == "AQ+/==");
  CHECK(key_in_keyring(keyring, "client.last") == "CC==");
  CHECK_FALSE(key_in_keyring(keyring, "client.adm"));
}

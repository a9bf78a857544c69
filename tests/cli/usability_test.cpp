#include "cli/instances/filter.hpp"
#include "cli/resources/stream_images.hpp"
#include "cli/usage/parser.hpp"
#include "client_configuration.hpp"
#include "fake_server.hpp"
#include "whole_program.hpp"

using namespace troupe;
using namespace troupe::test;
using nlohmann::json;

TEST_CASE("filters of instances mean what they mean to lxc", "[cli][filter]") {
  auto all = json::parse(R"([
    {"name": "web01", "status": "Running", "architecture": "x86_64", "ephemeral": true,
     "expanded_config": {"user.role": "web", "user.note": "a(b"},
     "state": {"network": {"eth0": {"addresses": [{"family": "inet", "address": "10.0.0.1", "scope": "global"},
                                                  {"family": "inet6", "address": "fd00::1", "scope": "global"}]}}}},
    {"name": "db", "status": "Frozen", "architecture": "aarch64", "ephemeral": false,
     "expanded_config": {"user.role": "database"},
     "state": {"network": {"eth0": {"addresses": [{"family": "inet", "address": "10.0.0.129", "scope": "global"}]}}}},
    {"name": "off", "status": "Stopped", "architecture": "x86_64", "ephemeral": false, "expanded_config": {},
     "state": {"network": null}}])");
  auto [word, expected] = GENERATE(table<std::string, std::string>({
      {"we", "web01 "},
      {"01$", "web01 "},
      {R"(web\d+)", "web01 "},
      {R"([a-z\d]{5})", "web01 "},
      {"[^w]b", "db "},
      {"ipv4=10.0.0.0/24", "web01 db "},
      {"IPv4=10.0.0.128/25", "db "},
      {"ipv4=10.0.0.1", "web01 "},
      {"ipv4=10.0.0.1,10.0.0.129", "web01 db "},
      {"ipv4=10.0.", "web01 db "},
      {"ipv4=fd00::/64", ""},
      {"ipv6=fd00::/64", "web01 "},
      {"ipv6=FD00:0::1", "web01 "},
      {"status=running,FROZEN", "web01 db "},
      {"architecture=arm64", "db "},
      {"ephemeral=true", "web01 "},
      {"u.role=web", "web01 "},
      {"user.r=^data", "db "},
      {"user=web", ""},
      {"user.role=.*", "web01 db "},
      {"user.role=", "off "},
      {"user.note=a(b", "web01 "},
  }));
  auto filter = instance_filter::parse({word}).value();
  std::string found;
  for (auto& each : all)
    if (filter.matches(each)) found += each.value("name", "") + " ";
  CAPTURE(word);
  CHECK(found == expected);
}

TEST_CASE("a filter that cannot be read is refused", "[cli][filter]") {
  for (auto* word : {"web(", "ipv4=10.0.0.0/33", "ipv4=10.0/8"}) CHECK_FALSE(instance_filter::parse({word}));
}

TEST_CASE("an alias of an image server means the newest image of an architecture and type", "[cli][filter]") {
  auto version = [](const char* ftype, const char* key, const char* sum) {
    return json{{"items", {{"meta", {{"ftype", "incus.tar.xz"}, {key, sum}}}, {"root", {{"ftype", ftype}}}}}};
  };
  auto product = [](const char* arch, const json& versions) {
    return json{{"aliases", "debian/12, default"}, {"arch", arch}, {"versions", versions}};
  };
  auto images = images_of_products(
      {{"products",
        {{"a", product("amd64", {{"20260101", version("uefi1.img", "combined_uefi1-img_sha256", "aa01")},
                                 {"20260102", version("root.tar.xz", "combined_sha256", "aa02")}})},
         {"b", product("arm64", {{"20260103", version("squashfs", "combined_squashfs_sha256", "bb03")}})}}}});
  auto found = [&](const char* name, const char* architecture, bool vm = false) {
    auto image = find_stream_image(images, name, architecture, vm);
    return image ? image->value("fingerprint", "") : image.error().message;
  };
  CHECK(found("debian/12", "x86_64") == "aa02");
  CHECK(found("debian/12", "x86_64", true) == "aa01");
  CHECK(found("debian/12", "aarch64") == "bb03");
  CHECK(found("", "x86_64") == "aa02");
  CHECK(found("debian/12/arm64", "x86_64") == "bb03");
  CHECK(found("debian/12/aarch64", "x86_64") == "bb03");
  CHECK(found("bb", "x86_64") == "bb03");
  CHECK_THAT(found("aa", "x86_64"), has_text("More than one"));
  CHECK_THAT(found("debian/12", "aarch64", true), has_text("no VM image"));
}

TEST_CASE("commands of lxc are answered with what to type instead", "[cli][usage]") {
  auto [words, hint] = GENERATE(table<std::vector<std::string>, std::string>({
      {{"init", "busybox", "c1"}, "troupe create"},
      {{"init", "--vm", "busybox"}, "troupe create"},
      {{"operation", "delete", "1"}, "troupe operation cancel"},
  }));
  auto ended = run_troupe(words);
  CHECK(ended.code == 2);
  CHECK_THAT(ended.err, has_text("\"" + hint + "\""));
}

TEST_CASE("every command takes -q, before it and after it", "[cli][usage]") {
  for (auto& row : commands()) {
    CAPTURE(row.name);
    std::istringstream name{row.name};
    std::vector<std::string> after{std::istream_iterator<std::string>{name}, {}}, before = after;
    after.emplace_back("-q");
    before.insert(before.begin(), "--quiet");
    CHECK(parse_line(after).call.flag("--quiet"));
    CHECK(parse_line(before).call.flag("--quiet"));
  }
  CHECK(parse_line({"exec", "c1", "grep", "-q"}).call.words == std::vector<std::string>{"grep", "-q"});
}

TEST_CASE("Ubuntu's minimal images are built-in remotes, which older scripts may still add", "[cli][remote]") {
  configured conf{"remotes: {}\n"};
  constexpr auto releases = "https://cloud-images.ubuntu.com/minimal/releases";
  CHECK_THAT(run_troupe({"remote", "list", "-f", "csv"}).out,
             has_text(std::string{"ubuntu-minimal,"} + releases + ",simplestreams") &&
                 has_text("ubuntu-minimal-daily,https://cloud-images.ubuntu.com/minimal/daily,simplestreams"));
  auto add = [](const std::string& url) { // adding an image server does not contact it
    return run_troupe({"remote", "add", "ubuntu-minimal", url, "--protocol", "simplestreams"}).code;
  };
  CHECK(add(std::string{releases} + "/") == 0);
  CHECK(add("https://mirror.example/minimal") == 1);
}

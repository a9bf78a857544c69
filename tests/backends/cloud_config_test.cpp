#include "backends/image/cloud_config.hpp"
#include "tests/support/catch.hpp"

using namespace troupe;

namespace {

const login_key root_key{"root", "ssh-ed25519 AAAA me"};

std::string with(std::string_view config, const login_key& login = root_key) {
  auto out = with_login_keys(config, {&login, 1});
  INFO(config);
  INFO((out ? "" : out.error().message));
  REQUIRE(out.has_value());
  return *out;
}

const std::string entry = R"({"name":"root","ssh_authorized_keys":["ssh-ed25519 AAAA me"]})";

} // namespace

TEST_CASE("cloud-config is told from what else cloud-init takes") {
  CHECK(is_cloud_config(""));
  CHECK(is_cloud_config("#cloud-config"));
  CHECK(is_cloud_config("\n#cloud-config\nusers: []"));
  for (auto other : {"#!/bin/sh\n", "#cloud-config-archive\n- x", "## template: jinja\n#cloud-config\n",
                     "Content-Type: multipart/mixed", "users: []"})
    CHECK_FALSE(is_cloud_config(other));
  CHECK(lists_users("#cloud-config\nusers: []"));
  CHECK_FALSE(lists_users("#cloud-config\npackages: [users]"));
  CHECK_FALSE(lists_users("#cloud-config\nusers: ["));
  CHECK_FALSE(lists_users({}));
}

TEST_CASE("an SSH key comes into cloud-config without a list of users, beside the image's own user") {
  auto list = "\"users\": [default, " + entry + "]";
  CHECK(with("") == "#cloud-config\n" + list + "\n");
  CHECK(with("#cloud-config") == "#cloud-config\n" + list + "\n");
  CHECK(with("#cloud-config\n{}\n") == "#cloud-config\n{" + list + ", }\n");
  CHECK(with("#cloud-config\n# größer\nruncmd:\n- [ls] # it\n") ==
        "#cloud-config\n# größer\n" + list + "\nruncmd:\n- [ls] # it\n");
}

TEST_CASE("an SSH key comes into a list of users, whose text stays") {
  CHECK(with("#cloud-config\nusers:\n- bob # me\n") == "#cloud-config\nusers:\n- " + entry + "\n- bob # me\n");
  CHECK(with("#cloud-config\nusers:\n  - name: bob\n    uid: '0644'\n") ==
        "#cloud-config\nusers:\n  - " + entry + "\n  - name: bob\n    uid: '0644'\n");
  CHECK(with("#cloud-config\nusers: []\n") == "#cloud-config\nusers: [" + entry + ", ]\n");
  CHECK(with("#cloud-config\nusers:\n- name: root\n  ssh-authorized-keys:\n  - ssh-rsa B\n") ==
        "#cloud-config\nusers:\n- name: root\n  ssh-authorized-keys:\n  - \"ssh-ed25519 AAAA me\"\n  - ssh-rsa B\n");
  CHECK(with("#cloud-config\nusers: [{name: root, ssh_authorized_keys: [ssh-rsa B]}]\n") ==
        "#cloud-config\nusers: [{name: root, ssh_authorized_keys: [\"ssh-ed25519 AAAA me\", ssh-rsa B]}]\n");
  CHECK(with("#cloud-config\nusers: []", {"bob", "gh:bob"}) ==
        "#cloud-config\nusers: [{\"name\":\"bob\",\"ssh_import_id\":[\"gh:bob\"]}, ]");
}

TEST_CASE("several SSH keys come into cloud-config at once") {
  const login_key logins[] = {{"ada", "ssh-rsa A"}, {"bob", "ssh-rsa B"}, {"ada", "gh:ada"}, {"ada", "ssh-rsa C"}};
  auto out = with_login_keys("#cloud-config\nusers:\n- name: ada\n  ssh_authorized_keys:\n  - ssh-rsa Z", logins);
  CHECK(out.value() == "#cloud-config\nusers:\n- {\"name\":\"ada\",\"ssh_import_id\":[\"gh:ada\"]}\n"
                       "- {\"name\":\"bob\",\"ssh_authorized_keys\":[\"ssh-rsa B\"]}\n- name: ada\n"
                       "  ssh_authorized_keys:\n  - \"ssh-rsa A\"\n  - \"ssh-rsa C\"\n  - ssh-rsa Z");
}

TEST_CASE("cloud-config that cannot be added to says why") {
  auto [config, why] = GENERATE(table<std::string, std::string>({
      {"#cloud-config\nusers: [", "YAML"},
      {"#cloud-config\njust words", "mapping"},
      {"#cloud-config\nusers: bob", "not a list"},
      {"#cloud-config\nx: &x [a]\nusers: *x", "anchors"},
      {"#cloud-config\nusers: [{name: root, ssh_authorized_keys: ssh-rsa B}]", "not a list"},
  }));
  auto out = with_login_keys(config, {&root_key, 1});
  REQUIRE_FALSE(out.has_value());
  CHECK_THAT(out.error().message, has_text(why));
}

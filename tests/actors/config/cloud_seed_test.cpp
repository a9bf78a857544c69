#include "actors/config/cloud_seed.hpp"
#include "tests/support/catch.hpp"

using namespace troupe;

namespace {

const std::string ada = R"({"name":"ada","ssh_authorized_keys":["ssh-rsa A"]})";

told_config told(config_map config) {
  config["cloud-init.ssh-keys.one"] = "ada:ssh-rsa A";
  return with_ssh_keys(std::move(config));
}

} // namespace

TEST_CASE("SSH keys come into the list of users that cloud-init takes") {
  const std::string plain = "#cloud-config\nruncmd: [ls]", list = "#cloud-config\nusers: []";
  auto alone = told({{"user.note", "x"}});
  CHECK(alone.keys.size() == 3); // the vendor-data by both names
  CHECK(alone.keys["cloud-init.vendor-data"] == "#cloud-config\n\"users\": [default, " + ada + "]\n");
  CHECK(alone.keys["user.vendor-data"] == alone.keys["cloud-init.vendor-data"]);

  auto beside = told({{"cloud-init.user-data", plain}, {"user.vendor-data", list}});
  CHECK(beside.keys["cloud-init.user-data"] == plain);
  CHECK(beside.keys["cloud-init.vendor-data"] == "#cloud-config\nusers: [" + ada + ", ]");

  auto users = told({{"user.user-data", list}, {"cloud-init.vendor-data", plain}});
  CHECK(users.keys["user.user-data"] == "#cloud-config\nusers: [" + ada + ", ]");
  CHECK(users.keys["cloud-init.vendor-data"] == plain);
  CHECK((alone.refused + beside.refused + users.refused).empty());
}

TEST_CASE("without SSH keys, and with data that takes none, cloud-init is told what the user wrote") {
  config_map config{{"cloud-init.vendor-data", "#!/bin/sh\n"}, {"user.user-data", "#cloud-config\n"}};
  auto kept = told(config);
  CHECK(kept.keys == config);
  CHECK_THAT(kept.refused, has_text("vendor-data"));
  config["cloud-init.vendor-data"] = "#cloud-config\nusers: bob";
  kept = told(config);
  CHECK(kept.keys["cloud-init.vendor-data"] == config["cloud-init.vendor-data"]);
  CHECK_THAT(kept.refused, has_text("not a list"));
  auto none = with_ssh_keys({{"cloud-init.ssh-keys.one", "none"}, {"user.a", "1"}});
  CHECK(none.keys == config_map{{"user.a", "1"}});
}

TEST_CASE("an SSH key has a user") {
  for (auto good : {"root:ssh-ed25519 AAAA me@here", "ada:gh:ada", "a.b-c_d:lp:x", "none"}) CHECK(is_login_key(good));
  for (auto bad : {"", "ssh-ed25519 AAAA", "root:", ":gh:x", "a b:gh:x", "-x:gh:x", "root:ssh-rsa A\nssh-rsa B"})
    CHECK_FALSE(is_login_key(bad));
}

#include "actors/config/config_keys.hpp"
#include "tests/actors/config/refusal.hpp"
#include "tests/support/catch.hpp"

#include <algorithm>

using namespace troupe;

namespace {

std::optional<fault> config(const std::string& key, const std::string& value) {
  return refused(check_instance_config({{key, value}}));
}

} // namespace

TEST_CASE("The table of keys is sorted, without doubles and explained") {
  auto keys = instance_keys();
  CHECK(std::is_sorted(keys.begin(), keys.end(), [](auto& a, auto& b) { return a.key < b.key; }));
  for (auto& row : keys) {
    CHECK_FALSE(row.meaning.empty());
    if (!row.refused.empty()) continue;
    CHECK(std::count_if(keys.begin(), keys.end(), [&](auto& other) { return other.key == row.key; }) == 1);
    if (!row.fallback.empty()) CHECK(config(std::string{row.key}, std::string{row.fallback}) == fine);
  }
}

TEST_CASE("Whatever reaches the host is not for tenants of a restricted project") {
  for (auto key : {"raw.lxc", "security.privileged", "security.nesting", "linux.sysctl.net.ipv4.ip_forward",
                   "security.idmap.size"})
    CHECK_FALSE(find_instance_key(key)->tenant_safe);
  CHECK(find_instance_key("limits.memory")->tenant_safe);
}

TEST_CASE("Keys with a free part need that part") {
  CHECK(find_instance_key("user.a"));
  CHECK(find_instance_key("user.a.b"));
  CHECK_FALSE(find_instance_key("user."));
  CHECK_FALSE(find_instance_key("user"));
  CHECK_FALSE(find_instance_key("limits.cpu.allowances"));
  CHECK_FALSE(find_instance_key(""));
}

TEST_CASE("A typo is invalid, what LXD knows and we do not build is unsupported") {
  CHECK(config("limit.cpu", "1") == fault::invalid);
  CHECK(config("", "1") == fault::invalid);
  CHECK(config("nvidia.runtime", "true") == fault::unsupported);
  CHECK(config("nvidia.runtime", "") == fine); // unset
  CHECK(config("limits.max_bus_ports", "1") == fault::unsupported);
  CHECK(check_instance_config({{"limits.max_bus_ports", "1"}}).error().message ==
        "Config key \"limits.max_bus_ports\" is not supported: it is a VM option that is not implemented yet");
  CHECK(check_instance_config({{"limit.cpu", "1"}}).error().message ==
        "Unknown configuration key: limit.cpu: did you mean \"limits.cpu\"?");
}

TEST_CASE("Values are judged by the type of their key") {
  struct row {
    const char* key;
    std::vector<const char*> good, bad;
  };
  for (auto& [key, good, bad] : std::vector<row>{
           {"security.nesting",
            {"true", "false", "1", "0", "yes", "no", "on", "off", "True", "TRUE", "Yes", "oN", "False", "Off", "NO",
             ""},
            {"maybe", "2", " true", "y", "t", "truee"}},
           {"limits.processes",
            {"1", "500", "18446744073709551615"},
            {"0", "-1", "1.5", "1k", " 1", "18446744073709551616"}},
           {"limits.cpu", {"1", "0-3", "0,2,5-7"}, {"two", "1 2", "0x1", "0", "3-1", "1,", "-"}},
           {"limits.cpu.allowance",
            {"50%", "100%", "25ms/100ms", "100ms/25ms"},
            {"50", "%", "ms/ms", "25ms", "25ms/ms", "25/100", "-5%", "0%", "0ms/100ms", "25ms/0ms", "1ms/2000ms"}},
           {"limits.memory",
            {"512MB", "1GiB", "50%", "100%", "1048576", "1MB"},
            {"lots", "-1MB", "5 apples", "%", "4", "512", "4096", "0", "0%", "101%", "200%", "900kB"}},
           {"raw.lxc", {"lxc.tty.max = 4\r\n# so"}, {"a", "lxc.notaconfigkey=invalid"}},
           {"snapshots.schedule",
            {"@hourly, @daily", "0 6 * * *, 0 18 * * mon,fri", "*/5 * * * *", "0 0 * * MON-FRI"},
            {"@often", "0 6 * *"}},
           {"snapshots.pattern",
            {"snap%d", "{{ creation_date|date:'Jan-2-2006' }}", "Büro%d"},
            {"{{ creation_date|date:'2006 01' }}", "a/b", "%d %d"}},
           {"limits.memory.enforce", {"hard", "soft"}, {"maybe", "Hard", "hard soft"}},
           {"limits.cpu.priority", {"0", "9", "10"}, {"11", "-1", "007"}},
           {"boot.autostart.priority", {"-5", "0", "100"}, {"--5", "1.5", "99999999999"}},
           {"limits.kernel.nofile",
            {"1024", "1024:4096", "unlimited", "1:unlimited"},
            {"a", "1:", ":1", "1:2:3", "200:100", "unlimited:5"}},
           {"linux.kernel_modules", {"ip_tables,overlay", "nf-nat"}, {"a b", "a;b", "-r", "../x", "a,,b"}},
           {"linux.sysctl.net.ipv4.ip_forward", {"1"}, {"1\n2"}},
           {"user.note", {"anything", "two\r\nlines\r", "ü€", "tab\t", "\x01", "a\x1b[0m"}, {}},
       }) {
    for (auto value : good) {
      INFO(key << "=" << value);
      CHECK(config(key, value) == fine);
    }
    for (auto value : bad) {
      INFO(key << "=" << value);
      CHECK(config(key, value) == fault::invalid);
    }
  }
}

TEST_CASE("What was taken once is not asked again whether it can work") {
  const config_map had{{"limits.memory", "4"}, {"raw.lxc", "a"}, {"limits.cpu", "many"}};
  auto with = [&](config_map config) { return refused(check_instance_config(config, had)); };
  CHECK(with({{"limits.memory", "4"}, {"raw.lxc", "a"}, {"user.x", "1"}}) == fine);
  CHECK(with({{"limits.memory", "5"}}) == fault::invalid);
  CHECK(with({{"limits.cpu", "many"}}) == fault::invalid);
  auto why = check_instance_config({{"limits.memory", "4"}}).error().message;
  CHECK_THAT(why, has_text("limits.memory") && has_text("4GiB"));
}

TEST_CASE("Keys themselves hold no blanks or control characters and are not endless") {
  for (auto key : {"user.a b", "user.a\nb", "environment.A\x7f", "user.a\tb"})
    CHECK(config(key, "x") == fault::invalid);
  CHECK(config("user." + std::string(250, 'x'), "x") == fine);
  CHECK(config("user." + std::string(251, 'x'), "x") == fault::invalid);
}

TEST_CASE("Server config takes user keys, names what is not built, and refuses typos") {
  CHECK(refused(check_server_config({})) == fine);
  CHECK(refused(check_server_config({{"user.a", "1"}})) == fine);
  CHECK(refused(check_server_config({{"user.", "1"}})) == fault::invalid);
  CHECK(refused(check_server_config({{"core.debug_address", ":8444"}})) == fault::unsupported);
  CHECK(refused(check_server_config({{"corn.flakes", "1"}})) == fault::invalid);
  CHECK(refused(check_server_config({{"user.a", "two\r\nlines"}})) == fine);
  CHECK(refused(check_server_config({{"core.trust_ca_certificates", "True"}})) == fine);
  CHECK(refused(check_server_config({{"core.trust_ca_certificates", "perhaps"}})) == fault::invalid);
  CHECK(refused(check_server_config({{"images.auto_update_interval", "0"}})) == fine);
  CHECK(refused(check_server_config({{"images.auto_update_interval", "-1"}})) == fault::invalid);
}

TEST_CASE("every key is found as its own row, also in a family") {
  for (auto& row : instance_keys()) {
    auto key = std::string{row.key};
    if (key.ends_with('*')) key.replace(key.size() - 1, 1, key.ends_with(".*") ? "x.y" : "");
    INFO(key);
    CHECK(find_instance_key(key) == &row);
  }
  for (auto unknown :
       {"", "a", "limits", "limits.", "limits.cpu.", "limits.kernel.", "user.", "zzz.x", "boot.autostarts", "security"})
    CHECK(find_instance_key(unknown) == nullptr);
}

#include "backends/host/apparmor.hpp"
#include "backends/host/compiled_profiles.hpp"
#include "backends/instance/lxc/apparmor_profile.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"
#include "tests/backends/lxc_fixture.hpp"
#include "tests/support/catch.hpp"

#include <algorithm>
#include <fnmatch.h>

using namespace troupe;
using namespace troupe::test;

namespace {

/// Whether one of these globs speaks of the path. Of "{,/**}" the second half is what lies below.
bool covers(const std::vector<std::string>& globs, const std::string& path) {
  return std::any_of(globs.begin(), globs.end(), [&](const std::string& glob) {
    auto stem = glob.substr(0, glob.find("{,/**}"));
    for (size_t end = path.size(); end != path.npos && end > 0; end = path.rfind('/', end - 1))
      if (fnmatch(stem.c_str(), path.substr(0, end).c_str(), FNM_PATHNAME) == 0) return true;
    return false;
  });
}

} // namespace

TEST_CASE("everything but some names, in a language that has no such word", "[apparmor]") {
  constexpr std::string_view kept[] = {"net", "kernel/hos*", "fs/cgroup"};
  auto globs = lxc::all_but("/sys/", kept);
  for (auto path : {"/sys/net", "/sys/net/a/b", "/sys/kernel", "/sys/kernel/hostname", "/sys/fs/cgroup/x"}) {
    INFO(path);
    CHECK_FALSE(covers(globs, path));
  }
  for (auto path : {"/sys/power", "/sys/power/state", "/sys/nets", "/sys/kernel/hotplug", "/sys/kernel/debug/x",
                    "/sys/kernels/x", "/sys/fs/cgroups", "/sys/fs/bpf"}) {
    INFO(path);
    CHECK(covers(globs, path));
  }
}

TEST_CASE("only an unprivileged container with nesting may write its sysctls through a detached procfs", "[apparmor]") {
  for (bool privileged : {false, true})
    for (bool nesting : {false, true}) {
      std::vector<std::string> denied;
      auto profile = lxc::apparmor_profile({"t-1-c1", "t-1-c1", privileged, nesting});
      for (auto line : troupe::split(profile, '\n'))
        if (line.ends_with(" wklx,")) denied.emplace_back(split_nonempty(line, ' ').at(1));
      for (std::string own : {"/sys/net/ipv4/ip_forward", "/sys/kernel/shmmax", "/sys/fs/mqueue/msg_max"}) {
        CHECK(covers(denied, own) == (privileged || !nesting));
        CHECK_FALSE(covers(denied, "/proc" + own));
      }
      for (auto* hosts : {"/proc/sys/kernel/core_pattern", "/sys/kernel/core_pattern", "/sys/vm/drop_caches",
                          "/sys/devices/virtual/block/loop0/uevent"})
        CHECK(covers(denied, hosts));
    }
}

TEST_CASE("a profile allows what only newer parsers know of, in words that the older ones never see", "[apparmor]") {
  lxc::confinement of{"t-1-c1"};
  for (unsigned parser : {0U, 3U, 4U, 5U}) {
    of.parser = parser;
    CHECK((apparmor_profile(of).find("\n  all,\n") != std::string::npos) == (parser >= 4));
  }
}

TEST_CASE("the profile of every kind of container can be compiled", "[apparmor]") {
  const std::filesystem::path place{"/tmp/troupe-apparmor-" + std::to_string(::getpid())};
  std::filesystem::create_directories(place);
  const std::string features = "/usr/share/apparmor-features/features"; // of a kernel that has all we speak of
  const auto parser = profile_parser_version();
  REQUIRE(parser >= 3);
  auto compiles = [&](lxc::confinement of) {
    of.parser = parser;
    write_text(place / "profile", apparmor_profile(of));
    return run_program({"apparmor_parser", "--quiet", "--skip-kernel-load", "--skip-cache", "--kernel-features",
                        features, "--policy-features", features, "--ofile", place / "compiled", place / "profile"}) ==
           0;
  };
  for (bool privileged : {false, true})
    for (bool nesting : {false, true})
      for (std::string space : {"", "t-1-c1"}) CHECK(compiles({"t-1-c1", space, privileged, nesting}));
  CHECK(compiles({"t-1-c1", "", false, false, "deny /etc/{a,b}/** w, # as he likes\nprofile inner /bin/x { file, }"}));
  CHECK_FALSE(compiles({"t-1-c1", "", false, false, "no rule"}));
  std::filesystem::remove_all(place);
}

TEST_CASE("a profile from the cache equals one that is compiled with its own name", "[apparmor]") {
  const std::filesystem::path place{"/tmp/troupe-apparmor-cache-" + std::to_string(::getpid())};
  std::filesystem::create_directories(place);
  const std::string features = "/usr/share/apparmor-features/features";
  compiled_profiles cache{{"--kernel-features", features}};
  for (std::string name : {"t-1-c1", "t-1-c2", "t-1-a~b_longer-name"}) {
    auto text_for = [&, parser = profile_parser_version()](const std::string& as) {
      return lxc::apparmor_profile({as, name, false, false, {}, parser});
    };
    write_text(place / "profile", text_for(name));
    REQUIRE(run_program({"apparmor_parser", "--quiet", "--skip-kernel-load", "--skip-cache", "--kernel-features",
                         features, "--ofile", place / "compiled", place / "profile"}) == 0);
    CHECK((cache.get(name, text_for).value_or("") == read_whole_file(place / "compiled").value()));
  }
  CHECK_FALSE(cache.get("t-1-c1", [](auto&) { return "profile other { file, }"; }).has_value());
  std::filesystem::remove_all(place);
}

TEST_CASE("a user's lines stay within the profile", "[apparmor]") {
  auto fault_of_lines = [](std::string_view lines) {
    auto good = check_profile_lines(lines);
    return good ? fault{} : good.error().code;
  };
  auto otherwise = why_no_apparmor().empty() ? fault{} : fault::unsupported;
  for (auto good : {"deny /x w,", "deny /{a,b} w,", "# }", "deny \"/a}\" w,", "deny /a\\} w,", "profile a { file, }"})
    CHECK(fault_of_lines(good) == otherwise);
  for (auto bad : {"}\nprofile free {", "file,\n}", "{", "deny \"/x w,", "deny \"/x\n\" w,"})
    CHECK(fault_of_lines(bad) == fault::invalid);
}

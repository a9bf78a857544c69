#include "cli/usage/command_line.hpp"
#include "cli/usage/parser.hpp"
#include "tests/support/scratch.hpp"

#include "cli/usage/help_text.hpp"
#include "fake_server.hpp"
#include "whole_program.hpp"

#include <algorithm>
#include <fstream>
#include <iostream>
#include <sstream>

using namespace troupe;
using namespace troupe::test;

TEST_CASE("an unknown word is named, with those that are near", "[cli][usage]") {
  struct row {
    std::vector<std::string> words;
    const char* said;
  };
  auto one =
      GENERATE(row{{"lst"}, R"(Unknown command "lst": did you mean "list")"},
               row{{"operation", "lst"}, R"(Unknown command "operation lst": did you mean "list")"},
               row{{"frobnicate"}, R"(Unknown command "frobnicate")"}, row{{"lanuch", "a"}, R"("launch")"},
               row{{"list", "--formt", "csv"}, R"(Unknown option --formt: did you mean "--format")"},
               row{{"list", "--format", "xml"}, "--format"}, row{{"history", "c1", "--limit", "abc"}, "abc"},
               row{{"waitready", "--timeout"}, "--timeout needs a value"}, row{{"rename", "a"}, "TARGET is missing"},
               row{{"rename", "a", "b", "c"}, R"("c")"}, row{{"\xf6\xff"}, "Unknown command"});
  auto ended = run_troupe(one.words);
  CAPTURE(ended.err);
  CHECK(ended.code == 2);
  CHECK_THAT(ended.err, has_text(one.said));
}

TEST_CASE("a repeated option adds to a list of events or members, and replaces any other value", "[cli][usage]") {
  auto monitor =
      parse_line({"monitor", "--type", "lifecycle", "--type=operation,security", "--filter", "shop.>", "--filter",
                  "default.>", "--failover", "m2", "--failover", "m3", "--since", "1", "--since", "2"});
  CHECK(monitor.problem.empty());
  CHECK(monitor.call.text("--type") == "lifecycle,operation,security");
  CHECK(monitor.call.text("--filter") == "shop.>,default.>");
  CHECK(monitor.call.text("--failover") == "m2,m3");
  CHECK(monitor.call.text("--since") == "2");

  auto sink = parse_line({"sink", "set", "audit", "--filter", "shop.>", "--filter", "default.>"});
  CHECK(sink.call.text("--filter") == "shop.>,default.>");
  CHECK(parse_line({"sink", "set", "audit", "--filter", "shop.>", "--filter", ""}).call.text("--filter").empty());
}

TEST_CASE("help is there for all", "[cli][usage]") {
  CHECK(run_troupe({}).code == 2); // a group alone does nothing, and a script is to notice
  CHECK(run_troupe({}).err == run_troupe({"help"}).out);
  CHECK(run_troupe({"image"}).code == 2);
  CHECK(run_troupe({"image"}).err == run_troupe({"help", "image"}).out);
  CHECK(run_troupe({"image", "build", "--help"}).out == run_troupe({"help", "image", "build"}).out);
  CHECK(run_troupe({"help", "nosuch"}).code == 2);
  for (auto& row : commands()) {
    CAPTURE(row.name);
    auto text = help_text({row.name, &row});
    CHECK_THAT(text, has_text("Usage: troupe"));
    std::istringstream lines{text};
    for (std::string line; std::getline(lines, line);)
      if (!line.starts_with("    ") && line.find("...") == std::string::npos) CHECK(line.size() <= 100);
  }
}

TEST_CASE("every group says what it is about", "[cli][usage]") {
  for (auto& row : commands()) {
    std::string name = row.name;
    for (auto space = name.find(' '); space != std::string::npos; space = name.find(' ', space + 1)) {
      CAPTURE(name.substr(0, space));
      CHECK(group_summary(name.substr(0, space)).find(' ') != std::string::npos);
    }
  }
}

TEST_CASE("options stand anywhere, and a command's own command line is left alone", "[cli][usage]") {
  auto line = parse_line({"--project", "p", "exec", "web", "--env", "A=1", "--env=B=2", "-T", "ls", "-l", "--env"});
  REQUIRE(line.problem.empty());
  CHECK(line.call.text("--project") == "p");
  CHECK(line.call.text("INSTANCE") == "web");
  CHECK(line.call.all("--env") == std::vector<std::string>{"A=1", "B=2"});
  CHECK(line.call.flag("--force-noninteractive"));
  CHECK(line.call.words == std::vector<std::string>{"ls", "-l", "--env"});
  line = parse_line({"exec", "web", "--", "-x", "--", "y"});
  CHECK(line.call.words == std::vector<std::string>{"-x", "--", "y"});
  line = parse_line({"file", "push", "-rp", "a", "web/b", "--mode=0600"});
  CHECK(line.call.flag("--recursive"));
  CHECK(line.call.flag("--create-dirs"));
  CHECK(line.call.text("--mode") == "0600");
  CHECK(parse_line({"ls"}).at.path == "list");
  CHECK(parse_line({"rm", "web"}).at.path == "delete");
  CHECK(parse_line({"snapshot", "web", "s"}).at.path == "snapshot");
  CHECK(parse_line({"snapshot", "list", "web"}).at.path == "snapshot list");
  CHECK(parse_line({"stop", "web", "--timeout", "-1"}).call.text("--timeout") == "-1");
}

TEST_CASE("text that is not UTF-8 is an error, not an abort", "[cli][usage]") {
  fake_server fake{[](const seen_request&) { return sync(nullptr); }};
  for (auto& words : std::vector<std::vector<std::string>>{{"create", "a\xf6", "web"},
                                                           {"sink", "create", "a\xf6", "file"},
                                                           {"create", "busybox", "w\xf6", "-c", "user.a=\xff"},
                                                           {"exec", "web", "--", "\xf6"}}) {
    words.insert(words.begin(), {"--dir", fake.dir()});
    auto ended = run_troupe(words);
    CAPTURE(words, ended.err);
    CHECK(ended.code == 1);
    CHECK_THAT(ended.err, has_text("UTF-8"));
  }
}

TEST_CASE("what comes from a server or an instance cannot steer the terminal", "[cli][usage]") {
  constexpr const char* odd = "eth\x1b[2J0";
  nlohmann::json instance{{"name", "web"}, {"status", "Running"}, {"state", {{"network", {{odd, {{"type", odd}}}}}}}};
  fake_server fake{[&](const seen_request& r) { return r.method == "GET" ? sync(instance) : refused(400, odd); }};
  auto shown = run_troupe({"--dir", fake.dir(), "info", "web"});
  CHECK_THAT(shown.out, has_text("eth") && !has_text("\x1b"));
  auto failed = run_troupe({"--dir", fake.dir(), "profile", "create", "p"});
  CHECK(failed.code == 1);
  CHECK_THAT(failed.err, has_text("eth") && !has_text("\x1b"));
}

TEST_CASE("completion offers commands, options and names", "[cli][usage]") {
  fake_server fake{[](const seen_request& r) {
    return r.target.starts_with("/1.0/instances?") ? sync({"/1.0/instances/web", "/1.0/instances/db?project=p"})
                                                   : refused(404, "no");
  }};
  auto complete = [&](std::vector<std::string> words) {
    words.insert(words.begin(), {"--dir", fake.dir(), "_complete", "--"});
    return run_troupe(words).out;
  };
  CHECK_THAT(complete({"lau"}), has_text("launch\t"));
  CHECK_THAT(complete({"image", ""}), has_text("build\t"));
  CHECK_THAT(complete({"launch", "--eph"}), has_text("--ephemeral\t"));
  CHECK_THAT(complete({"list", "--format", ""}), has_text("compact\n"));
  CHECK_THAT(complete({"start", ""}), has_text("web\ndb\n"));
  CHECK_THAT(complete({"start", "w"}), !has_text("db"));
  CHECK(complete({"remote", "add", ""}).find("launch") == std::string::npos);
}

TEST_CASE("each command and group has a man page", "[cli][usage]") {
  scratch folder;
  REQUIRE(run_troupe({"manual", folder.path}).code == 0);
  for (auto& row : commands()) {
    std::string name = row.name;
    if (name.starts_with('_')) continue;
    std::replace(name.begin(), name.end(), ' ', '-');
    std::ifstream file{folder / ("troupe-" + name + ".1")};
    std::string page{std::istreambuf_iterator<char>{file}, {}};
    std::erase(page, '\\'); // troff escapes hyphens
    CHECK_THAT(page, has_text("\ntroupe-" + name + " - ") && has_text(usage_line(row)));
  }
  for (auto* page : {"troupe.1", "troupe-image.1", "troupe-config-device.1", "troupe-file.1"})
    CHECK(std::filesystem::file_size(folder / page) > 500);
}

#include "cli/web/file_answer.hpp"
#include "cli/web/listener.hpp"
#include "tests/support/catch.hpp"

#include <algorithm>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <sys/stat.h>

using namespace troupe;

namespace {

/// A tree with one file, "0123456789", and things around it that are nobody's business.
struct web_scene {
  web_scene() {
    std::string made = std::filesystem::temp_directory_path() / "tr-web-XXXXXX";
    path = ::mkdtemp(made.data());
    std::filesystem::create_directories(path + "/tree/images/folder");
    std::ofstream{path + "/tree/images/file"} << "0123456789";
    for (auto* name : {"/secret", "/tree/secret", "/tree/images/.hidden"}) std::ofstream{path + name} << "secret";
    std::filesystem::create_symlink("../../secret", path + "/tree/images/out");
    std::filesystem::create_symlink("/etc/passwd", path + "/tree/images/far");
    std::filesystem::create_symlink("file", path + "/tree/images/near");
    ::mkfifo((path + "/tree/images/pipe").c_str(), 0600);
    tree = unique_fd{::open((path + "/tree").c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC)};
  }
  ~web_scene() { std::filesystem::remove_all(path); }

  file_answer ask(file_request request) const { return answer_from(tree.get(), request); }
  int status(const std::string& target) const { return ask({"GET", target}).status; }

  std::string path;
  unique_fd tree;
};

std::string header(const file_answer& answer, const std::string& name) {
  for (auto& [key, value] : answer.headers)
    if (key == name) return value;
  return {};
}

} // namespace

TEST_CASE("only files of the tree are served", "[cli][web]") {
  web_scene s;
  for (auto* good : {"/images/file", "//images//file", "/images/file?x=/..", "/images/fi%6ce", "/images/near"})
    CHECK(s.status(good) == 200);
  for (auto* bad : {"/",
                    "",
                    "images/file",
                    "/images",
                    "/images/",
                    "/images/folder",
                    "/images/none",
                    "/secret",
                    "/images/../secret",
                    "/images/../../secret",
                    "/../secret",
                    "/images/%2e%2e/secret",
                    "/images%2f..%2fsecret",
                    "/images/%252e%252e/secret",
                    "/images/.hidden",
                    "/images/./file",
                    "/images/out",
                    "/images/far",
                    "/images/pipe",
                    "/images/file%00",
                    "/images/file%",
                    "/images/file/",
                    "http://host/images/file"})
    CHECK(s.status(bad) == 404);
  CHECK(s.ask({"POST", "/images/file"}).status == 405);
}

TEST_CASE("a range of a file is a part of it", "[cli][web]") {
  web_scene s;
  struct {
    const char* range;
    int status;
    uint64_t begin, size;
  } rows[] = {{"", 200, 0, 10},
              {"bytes=2-4", 206, 2, 3},
              {"bytes=7-", 206, 7, 3},
              {"bytes=-4", 206, 6, 4},
              {"bytes=-99", 206, 0, 10},
              {"bytes=9-99", 206, 9, 1},
              {"bytes=10-", 416, 0, 0},
              {"bytes=-0", 416, 0, 0},
              {"bytes=4-2", 200, 0, 10},
              {"bytes=0-1,3-4", 200, 0, 10},
              {"bytes=x-1", 200, 0, 10},
              {"lines=1-2", 200, 0, 10},
              {"bytes=-", 200, 0, 10},
              {"bytes=0-18446744073709551615", 206, 0, 10},
              {"bytes=99999999999999999999-", 200, 0, 10}};
  for (auto& row : rows) {
    auto got = s.ask({.method = "GET", .target = "/images/file", .range = row.range});
    INFO(row.range);
    CHECK(got.status == row.status);
    CHECK(got.begin == row.begin);
    CHECK(got.size == row.size);
  }
  auto got = s.ask({.method = "GET", .target = "/images/file", .range = "bytes=2-4"});
  CHECK(header(got, "Content-Range") == "bytes 2-4/10");
  CHECK(s.ask({.method = "HEAD", .target = "/images/file", .range = "bytes=2-4"}).size == 10);
}

TEST_CASE("a client that has the file is told so", "[cli][web]") {
  web_scene s;
  auto first = s.ask({"GET", "/images/file"});
  auto tag = header(first, "ETag"), date = header(first, "Last-Modified");
  auto status = [&](std::string_view none_match, std::string_view since) {
    return s.ask({.method = "GET", .target = "/images/file", .if_none_match = none_match, .if_modified_since = since})
        .status;
  };
  CHECK(status(tag, "") == 304);
  CHECK(status("\"x\", W/" + tag, "") == 304);
  CHECK(status("*", "") == 304);
  CHECK(status("", date) == 304);
  CHECK(status("\"x\"", date) == 200); // the tag counts alone
  CHECK(status("", "Thu, 01 Jan 1970 00:00:00 GMT") == 200);
  auto ranged = [&](std::string_view condition) {
    return s.ask({.method = "GET", .target = "/images/file", .range = "bytes=1-", .if_range = condition}).status;
  };
  CHECK(ranged(tag) == 206);
  CHECK(ranged(date) == 206);
  CHECK(ranged("\"x\"") == 200);
  std::ofstream{s.path + "/new"} << "9876543210";
  std::filesystem::rename(s.path + "/new", s.path + "/tree/images/file");
  CHECK(status(tag, "") == 200);
}

TEST_CASE("an address to listen at has an IP, a port or both", "[cli][web]") {
  auto place = [](const std::string& text) { return listen_at(text, "0").value().place; };
  for (auto* any_port : {"127.0.0.1", "127.0.0.1:0"}) {
    CHECK(place(any_port).starts_with("127.0.0.1:"));
    CHECK_FALSE(place(any_port).ends_with(":0"));
  }
  for (auto* bad : {"localhost:1", "1.2.3.4.5", "127.0.0.1:", "127.0.0.1:http", "127.0.0.1:70000", "[::1", "a"})
    CHECK_FALSE(listen_at(bad, "0"));
}

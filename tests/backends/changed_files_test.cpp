#include "tests/support/scratch.hpp"

#include "backends/transfer/changed_files.hpp"
#include "runtime/base/io.hpp"

#include <fstream>
#include <sys/stat.h>

using namespace troupe;
using namespace std::string_literals;
namespace fs = std::filesystem;

namespace {

unique_fd tree_at(const std::string& path) { return open_path(path, O_RDONLY | O_DIRECTORY).value(); }

auto changed_at(const std::string& path) {
  struct stat facts {};
  REQUIRE(::stat(path.c_str(), &facts) == 0);
  return std::pair{facts.st_ctim.tv_sec, facts.st_ctim.tv_nsec};
}

} // namespace

TEST_CASE("a file that keeps its size and its time is found as changed", "[transfer]") {
  test::scratch tree;
  fs::create_directory(tree / "below");
  std::ofstream{tree / "below/file"} << "old";
  changed_files changes;
  CHECK(changes.find(tree_at(tree.path)) == "below/file\0"s);
  auto modified = fs::last_write_time(tree / "below/file");
  for (auto before = changed_at(tree / "below/file"); changed_at(tree / "below/file") == before;) {
    std::ofstream{tree / "below/file"} << "new";
    fs::last_write_time(tree / "below/file", modified);
  }
  CHECK(changes.find(tree_at(tree.path)) == "below/file\0"s);
  CHECK(mark_as_outdated(tree_at(tree.path), "below/file\0missing\0"s));
  CHECK(fs::last_write_time(tree / "below/file") != modified);
}

TEST_CASE("no file outside the tree is marked as outdated", "[transfer]") {
  test::scratch place;
  fs::create_directory(place / "tree");
  std::ofstream{place / "outside"} << "text";
  fs::create_symlink(place / "outside", place / "tree/link");
  fs::create_directory_symlink("..", place / "tree/up");
  auto modified = fs::last_write_time(place / "outside");
  for (auto& path : {"link"s, "up/outside"s, "../outside"s, place / "outside"}) {
    static_cast<void>(mark_as_outdated(tree_at(place / "tree"), path + '\0'));
    CHECK(fs::last_write_time(place / "outside") == modified);
  }
}

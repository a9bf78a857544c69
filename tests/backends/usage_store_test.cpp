#include "backends/host/usage_store.hpp"
#include "tests/support/catch.hpp"

#include <filesystem>
#include <unistd.h>

using namespace troupe;

namespace {

struct usage_directory {
  std::filesystem::path at = std::filesystem::temp_directory_path() / ("troupe-usage-" + std::to_string(::getpid()));
  usage_directory() { std::filesystem::create_directories(at); }
  ~usage_directory() { std::filesystem::remove_all(at); }

  uintmax_t bytes() const {
    uintmax_t sum = 0;
    for (auto& file : std::filesystem::directory_iterator{at}) sum += file.file_size();
    return sum;
  }
};

constexpr int64_t midnight = 20'000 * 86'400L;
constexpr auto &hour = usage_ranges[0], &day = usage_ranges[1], &year = usage_ranges[3];

} // namespace

TEST_CASE("the usage store keeps means for each range, and another process reads them") {
  usage_directory directory;
  {
    usage_store store{directory.at};
    for (int minute = 0; minute < 90; ++minute)
      REQUIRE(store.add(midnight + minute * 60L, {{"a", {static_cast<float>(minute)}}}, {"a"}));
  }
  usage_store store{directory.at};
  auto now = midnight + 89 * 60L;
  auto minutes = store.read("a", hour, now).value();
  REQUIRE(minutes.size() == 60);
  CHECK(minutes.front().time == midnight + 30 * 60L);
  CHECK(minutes.front().means[0] == 30);
  auto fives = store.read("a", day, now).value();
  REQUIRE(fives.size() == 18);
  CHECK(fives[1].means[0] == 7);
  CHECK(store.read("a", year, now).value().at(0).means[0] == 44.5F);
  CHECK(store.read("a", hour, now + 7200).value().empty());
}

TEST_CASE("a new series never shows the points of a deleted one, and the usage store does not grow with time") {
  usage_directory directory;
  usage_store store{directory.at};
  uintmax_t after_a_year = 0;
  for (int days = 0; days < 800; ++days) {
    auto name = "series " + std::to_string(days / 100);
    REQUIRE(store.add(midnight + days * 86'400L, {{name, {1}}}, {name}));
    if (days == 399) after_a_year = directory.bytes();
  }
  CHECK(store.read("series 7", year, midnight + 799 * 86'400L).value().size() == 100);
  CHECK(store.read("series 6", year, midnight + 799 * 86'400L).value().empty());
  CHECK(directory.bytes() == after_a_year);
  CHECK(after_a_year < 4'400'000);
}

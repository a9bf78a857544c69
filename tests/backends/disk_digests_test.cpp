#include "tests/support/scratch.hpp"

#include "backends/backup/disk_digests.hpp"
#include "backends/backup/disk_pieces.hpp"
#include "runtime/base/io.hpp"

#include <filesystem>
#include <random>

namespace troupe {

TEST_CASE("digests that follow the changed ranges equal those of a full read", "[backup]") {
  test::scratch directory;
  constexpr uint64_t size = 5 * piece_bytes + 4096;
  auto disk = open_path(directory.path + "/disk", O_RDWR | O_CREAT).value();
  REQUIRE(ftruncate(disk.get(), size) == 0);
  cancel_token stop;
  auto path = directory.path + "/digests";
  std::mt19937_64 random{1};
  for (int round = 0; round < 20; ++round) {
    // Half of the writes cross the border of two pieces.
    uint64_t length = 1 + random() % 4096;
    auto offset = round % 2 == 0 ? random() % (size - length) : (1 + random() % 5) * piece_bytes - 1;
    std::string bytes(length, static_cast<char>(1 + round));
    REQUIRE(write_all(disk.get(), bytes, "the disk", offset));
    std::vector<disk_range> changed{{offset, length}};
    auto followed = load_digests(path);
    auto before = followed.pieces;
    CHECK(update_digests(followed, disk, &changed, nullptr, stop).value() <= 2 * piece_bytes);
    disk_digests whole{followed.seed};
    REQUIRE(update_digests(whole, disk, nullptr, nullptr, stop));
    CHECK(followed.pieces == whole.pieces);
    CHECK(followed.pieces != before);
    REQUIRE(save_digests(path, followed));
  }
  std::filesystem::resize_file(path, std::filesystem::file_size(path) - 1);
  CHECK(load_digests(path).pieces.empty());
}

} // namespace troupe

#include "backends/storage/tpm_state.hpp"
#include "tests/backends/storage/pool_fixture.hpp"
#include "tests/support/scratch.hpp"

using namespace troupe;

TEST_CASE("Troupe and LXD find the newest state of a TPM", "[storage]") {
  namespace fs = std::filesystem;
  test::scratch volume;
  auto directory = fs::path{volume.path} / "tpm.t";
  auto ours = directory / "state" / tpm_state_file, lxds = directory / tpm_state_file;
  fs::create_directories(ours.parent_path());
  auto write_older = [](const fs::path& file) {
    write_text(file, "older");
    fs::last_write_time(file, fs::last_write_time(file) - std::chrono::hours{1});
  };

  SECTION("from an older release") { write_text(ours, "newest"); }
  SECTION("from LXD") { write_text(lxds, "newest"); }
  SECTION("back from LXD") {
    write_older(ours);
    write_text(lxds, "newest");
  }
  SECTION("from LXD through a release that ignored its state") {
    write_older(lxds);
    write_text(ours, "newest");
    must(link_tpm_states(volume.path));
    CHECK(read_text(lxds.string() + ".old") == "older");
  }
  auto states = must(open_tpm_states(volume.path));
  REQUIRE(states.size() == 1);
  CHECK(read_text("/proc/self/fd/" + std::to_string(states[0].file.get())) == "newest");
  for (int round = 0; round < 2; ++round) {
    must(link_tpm_states(volume.path));
    CHECK(read_text(ours) == "newest");
    CHECK(fs::read_symlink(lxds) == "state/tpm2-00.permall");
  }
}

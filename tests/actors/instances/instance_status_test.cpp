#include "actors/instances/instance_status.hpp"
#include "actors/instances/stop_grace.hpp"
#include "tests/support/catch.hpp"

using namespace troupe;
using namespace std::chrono_literals;

namespace {

std::string summary_after_exit(const char* cause, int number, bool is_restarting = false) {
  const auto status = status_record::make([&](schema::InstanceStatus::Builder stopped) {
    stopped.setGoneDown(is_restarting);
    stopped.initBootKeys(0);
    auto exit = stopped.getConditions().initLastExit();
    exit.setCause(cause);
    std::string_view{cause} == "exit" ? exit.setStatus(number) : exit.setSignal(number);
  });
  return text(shown_conditions(*status.view()).view()->getSummaryText());
}

std::string describe_deadline(const stop_options& options, const config_map& config) {
  const auto deadline = deadline_of(options, config);
  if (!deadline.after) return "waits";
  return (deadline.kills ? "kills after " : "fails after ") + std::to_string(*deadline.after / 1s);
}

} // namespace

TEST_CASE("The summary of a stopped instance tells a crash from a clean exit") {
  CHECK(summary_after_exit("stop", 0).empty());
  CHECK(summary_after_exit("poweroff", 0).empty());
  CHECK(summary_after_exit("exit", 0).empty());
  CHECK(summary_after_exit("exit", 3) == "Crashed, exit 3");
  CHECK(summary_after_exit("signal", 11) == "Crashed, signal 11");
  CHECK(summary_after_exit("oom", 9) == "Crashed, out of memory");
  CHECK(summary_after_exit("unknown", 0) == "Crashed");
  CHECK(summary_after_exit("exit", 1, true) == "Restarting, exit 1");
  CHECK_FALSE(summary_of(*status_record{}.view()));
}

TEST_CASE("A stop waits for the client's timeout, or for the instance's grace period") {
  const config_map slow{{"boot.host_shutdown_timeout", "90"}};
  const config_map application{{"image.type", "oci"}, {"oci.stop_timeout", "60"}};
  CHECK(describe_deadline({}, slow) == "waits");
  CHECK(describe_deadline({.timeout_s = 5}, slow) == "fails after 5");
  CHECK(describe_deadline({.timeout_s = 5, .kill_on_timeout = true}, slow) == "kills after 5");
  CHECK(describe_deadline(graceful_stop, slow) == "kills after 90");
  CHECK(describe_deadline(graceful_stop, {}) == "kills after 30");

  CHECK(describe_deadline({}, application) == "kills after 60");
  CHECK(describe_deadline(graceful_stop, application) == "kills after 60");
  CHECK(describe_deadline({.timeout_s = 5}, application) == "fails after 5");
  CHECK(describe_deadline({.timeout_s = 100}, application) == "kills after 60");
  CHECK(shutdown_timeout_s(application, false) == 60);
  CHECK(shutdown_timeout_s(application, true) == 30);
}

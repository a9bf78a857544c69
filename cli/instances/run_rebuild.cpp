#include "cli/base/interrupt.hpp"
#include "cli/instances/runs.hpp"
#include "cli/instances/while_stopped.hpp"
#include "cli/remote/image_source.hpp"
#include "cli/tasks/dry_run.hpp"
#include "messages/try.hpp"

namespace troupe {

outcome<void> run_rebuild(const invocation& call) {
  bool empty = call.flag("--empty");
  if (empty != call.text("INSTANCE").empty())
    return call.misuse(empty ? "--empty takes no image, only an instance" : "Specify an image and an instance");
  if (call.flag("--force") && (call.flag("--dry-run") || call.flag("--plan")))
    return call.misuse("--force cannot be planned; stop the instance first");
  auto there = TRY(find_remote(call, call.text(empty ? "IMAGE" : "INSTANCE")));
  nlohmann::json body{{"source", {{"type", "none"}}}};
  if (!empty) body["source"] = TRY(find_image_source(call, call.text("IMAGE"), there.on)).source;
  auto url =
      there.on.url("/1.0/instances/" + percent_encoded(there.name) + "/rebuild", TRY(trash_query(call, there.on)));
  if (call.flag("--dry-run")) return print_dry_run(there.on, "POST", url, body);
  interrupt stop;
  auto rebuild = [&] {
    return do_task(there.on, stop, "Rebuilding " + there.name, "POST", url, body, call.text("--plan"));
  };
  return while_stopped(call, there, stop, rebuild).map([](auto&&) {});
}

} // namespace troupe

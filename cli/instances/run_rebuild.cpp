#include "cli/base/interrupt.hpp"
#include "cli/instances/runs.hpp"
#include "cli/instances/while_stopped.hpp"
#include "cli/remote/image_source.hpp"
#include "messages/try.hpp"

namespace troupe {

outcome<void> run_rebuild(const invocation& call) {
  bool empty = call.flag("--empty");
  if (empty != call.text("INSTANCE").empty())
    return call.misuse(empty ? "--empty takes no image, only an instance" : "Specify an image and an instance");
  auto there = TRY(find_remote(call, call.text(empty ? "IMAGE" : "INSTANCE")));
  nlohmann::json body{{"source", {{"type", "none"}}}};
  if (!empty) body["source"] = TRY(image_source(call, call.text("IMAGE"), there.on));
  auto url = there.on.url("/1.0/instances/" + percent_encoded(there.name) + "/rebuild");
  interrupt stop;
  auto rebuild = [&] { return do_task(there.on, stop, "Rebuilding " + there.name, "POST", url, body); };
  return while_stopped(call, there, stop, rebuild).map([](auto&&) {});
}

} // namespace troupe

#include "cli/base/interrupt.hpp"
#include "cli/instances/console.hpp"
#include "cli/instances/runs.hpp"
#include "cli/instances/wait_for_state.hpp"
#include "cli/instances/wishes.hpp"
#include "cli/remote/image_source.hpp"
#include "cli/tasks/task.hpp"
#include "messages/try.hpp"

#include <iostream>

namespace troupe {

using nlohmann::json;

namespace {

struct new_instance {
  remote on;
  std::string name;
};

void say(const invocation& call, const std::string& line) {
  if (!call.flag("--quiet")) std::cout << line << std::endl;
}

outcome<new_instance> create(const invocation& call, const interrupt& stop) {
  auto image = call.text("IMAGE"), typed = call.text("NAME");
  if (call.flag("--empty")) { // no image: the only word is the name
    if (!typed.empty()) return call.misuse("--empty takes no image, only a name");
    typed = std::exchange(image, "");
  } else if (image.empty()) {
    return call.misuse("IMAGE is missing: for example ubuntu:24.04, or one from `troupe image list`");
  }
  auto to = TRY(find_remote(call, typed));
  auto on = to.on.until(stop);
  auto body = TRY(read_wishes(call, on));
  auto found = call.flag("--empty") ? found_image{{{"type", "none"}}} : TRY(find_image_source(call, image, on));
  body["source"] = found.source;
  if (found.is_vm) body.emplace("type", "virtual-machine");
  body["name"] = to.name;
  say(call, to.name.empty() ? "Creating the instance" : "Creating " + to.name);
  auto done = do_task(on, stop, "Creating " + (to.name.empty() ? "the instance" : to.name), "POST",
                      on.targeted(call).url("/1.0/instances"), body);
  if (!done) return tl::unexpected{done.error()};
  auto name = to.name.empty() ? made_name(*done, "instances") : to.name;
  if (to.name.empty()) say(call, "Instance name is: " + name);
  return new_instance{to.on, name};
}

outcome<void> wait_as_asked(const invocation& call, const interrupt& stop, const new_instance& made) {
  if (call.text("--wait").empty()) return {};
  auto timeout = TRY(call.number("--timeout", -1));
  return wait_for_state(made.on, stop, made.name, call.text("--wait"), timeout);
}

} // namespace

outcome<void> run_create(const invocation& call) {
  interrupt stop;
  TRY(create(call, stop));
  return {};
}

outcome<void> run_launch(const invocation& call) {
  TRY(call.number("--timeout", -1));
  interrupt stop;
  auto made = TRY(create(call, stop));
  say(call, "Starting " + made.name);
  auto path = made.on.url("/1.0/instances/" + percent_encoded(made.name) + "/state");
  auto started = do_task(made.on, stop, "Starting " + made.name, "PUT", path, {{"action", "start"}, {"timeout", -1}});
  if (!started) {
    auto why = started.error();
    why.message = made.name + " was created, but failed to start: " + why.message;
    return tl::unexpected{why};
  }
  TRY(wait_as_asked(call, stop, made));
  if (!call.flag("--console")) return {};
  stop.let_go();
  return open_console(made.on, made.name, call.text("--console"));
}

} // namespace troupe

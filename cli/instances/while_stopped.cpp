#include "cli/instances/while_stopped.hpp"

#include "cli/base/fields.hpp"
#include "messages/try.hpp"

namespace troupe {

outcome<nlohmann::json> while_stopped(const invocation& call, const remote_name& instance, const interrupt& stop,
                                      const std::function<outcome<nlohmann::json>()>& work) {
  constexpr int shutdown_seconds = 120;
  auto& [on, name] = instance;
  auto path = "/1.0/instances/" + percent_encoded(name);
  auto found = TRY(on.at.get(on.url(path)).map_error([&](error why) { return about(instance.name, std::move(why)); }));
  if (text_of(found, "status") == "Stopped") return work();
  if (!call.flag("--force"))
    return fail(fault::wrong_state, "The instance " + name + " is running: stop it first, or use --force");
  if (found.value("ephemeral", false))
    return fail(fault::wrong_state, "The instance " + name + " is ephemeral, and a stop would delete it");
  nlohmann::json shutdown{{"action", "stop"}, {"timeout", shutdown_seconds}};
  TRY(do_task(on, stop, "Stopping " + name, "PUT", on.url(path + "/state"), shutdown));
  auto done = work();
  auto started = on.at.change("PUT", on.url(path + "/state"), {{"action", "start"}});
  if (started) return done;
  return fail(started.error().code, (done ? "Done" : done.error().message) + "; " + name +
                                        " did not start again: " + started.error().message);
}

} // namespace troupe

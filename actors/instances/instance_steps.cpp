#include "actors/instances/instance_steps.hpp"

#include "actors/records/names.hpp"
#include "messages/instance_steps.capnp.h"

namespace troupe {
namespace {

const char* flag_text(bool is_set) { return is_set ? "true" : ""; }

template <class Schema>
saga_step step_for(std::string kind, const to_instance& whom, auto describe) {
  return typed_step<Schema>(std::move(kind), [&](typename Schema::Builder arguments) {
    arguments.setProject(whom.project);
    arguments.setName(whom.name);
    describe(arguments);
  });
}

void describe_stop(mail::HaltStep::Builder arguments, const stop_options& options, const std::string& action) {
  arguments.setAction(action);
  arguments.setForce(options.force ? "true" : "false");
  arguments.setTimeout(std::to_string(options.timeout_s));
  arguments.setKillOnTimeout(flag_text(options.kill_on_timeout));
  arguments.setKeepsEphemeral(flag_text(options.keeps_ephemeral));
}

} // namespace

to_instance instance_with_key(std::string_view key) {
  const auto slash = key.find('/');
  return {std::string{key.substr(0, slash)}, std::string{key.substr(slash + 1)}};
}

saga_step halt_step(const to_instance& whom, const stop_options& options, const std::string& action) {
  return step_for<mail::HaltStep>(
      "instance.halt", whom, [&](mail::HaltStep::Builder arguments) { describe_stop(arguments, options, action); });
}

saga_step departure_halt_step(const to_instance& whom) {
  return step_for<mail::HaltStep>("instance.halt", whom, [](mail::HaltStep::Builder arguments) {
    describe_stop(arguments, temporary_stop, "stop");
    arguments.setDeparts("true");
  });
}

saga_step boot_step(const to_instance& whom, const std::string& action, bool from_state) {
  return step_for<mail::BootStep>("instance.boot", whom, [&](mail::BootStep::Builder arguments) {
    arguments.setAction(action);
    arguments.setState(flag_text(from_state));
  });
}

saga_step boot_after_commit_step(const to_instance& whom, bool from_state) {
  return step_for<mail::BootStep>("instance.boot", whom, [&](mail::BootStep::Builder arguments) {
    arguments.setAction("restore");
    arguments.setState(flag_text(from_state));
    arguments.setMayFail("true");
  });
}

saga_step wake_step(const to_instance& whom) {
  return step_for<mail::WakeStep>("instance.wake", whom, [](mail::WakeStep::Builder) {});
}

saga_step hold_step(std::string kind, const to_instance& whom, bool pauses) {
  return step_for<mail::HoldStep>(std::move(kind), whom,
                                  [&](mail::HoldStep::Builder arguments) { arguments.setStill(flag_text(pauses)); });
}

saga_step forget_step(const to_instance& whom, schema::InstanceType type, const std::string& renamed_to) {
  return step_for<mail::ForgetStep>("instance.forget", whom, [&](mail::ForgetStep::Builder arguments) {
    arguments.setType(std::string{word_of(type)});
    arguments.setLogsTo(renamed_to);
  });
}

saga_step expect_step(const to_instance& whom) {
  return {"instance.expect", forget_step(whom, schema::InstanceType::VIRTUAL_MACHINE).args};
}

} // namespace troupe

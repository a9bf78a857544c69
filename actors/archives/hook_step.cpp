#include "actors/archives/hook_step.hpp"

#include "actors/config/application.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/records/location.hpp"
#include "backends/host/replace_file.hpp"
#include "messages/job.capnp.h"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <csignal>
#include <poll.h>

namespace troupe {
namespace {

constexpr warning_kind hook_failed{"Backup hook did not run after the snapshot", schema::Warning::Severity::HIGH};

std::string hook_marker(const services& with, const std::string& operation) {
  return with.dir.path + "/backup-hook-" + operation;
}

exec_plan hook_command(const config_map& config, const std::string& script) {
  exec_plan out{
      .command = {"/bin/sh", "-c", script},
      .environment = {{"PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}, {"HOME", "/root"}},
      .cwd = "/"};
  for (const auto& [key, value] : environment_in(config)) out.environment[key] = value;
  return out;
}

outcome<void> await_hook(exec_session& session, unique_fd errors, std::chrono::seconds patience,
                         const cancel_token& stop) {
  constexpr size_t kept_bytes = 300;
  auto deadline = std::chrono::steady_clock::now() + patience;
  std::string said;
  for (bool has_ended = false; !has_ended;) {
    pollfd watched[] = {{session.done_fd(), POLLIN, 0}, {errors.get(), POLLIN, 0}, {stop.fd(), POLLIN, 0}};
    auto left = std::chrono::ceil<std::chrono::milliseconds>(deadline - std::chrono::steady_clock::now()).count();
    if (left <= 0 || poll(watched, 3, static_cast<int>(left)) == 0 || stop.cancelled()) {
      static_cast<void>(session.signal(SIGKILL));
      return stop.cancelled() ? fail(fault::cancelled, "It was cancelled")
                              : fail(fault::timed_out, "It did not end within the job's hooks.timeout");
    }
    has_ended = watched[0].revents != 0;
    if (watched[1].revents == 0) continue;
    char block[64 << 10];
    auto got = read(errors.get(), block, sizeof block);
    if (got == 0) errors.reset();
    said.append(block, static_cast<size_t>(std::max<ssize_t>(got, 0)));
    said.erase(0, said.size() - std::min(said.size(), kept_bytes));
  }
  auto status = TRY(session.result());
  if (status == 0) return {};
  std::ranges::replace_if(
      said, [](unsigned char c) { return c < 0x20 || c >= 0x7f; }, ' ');
  return fail(fault::backend_failed,
              "It exited with " + std::to_string(status) + (said.empty() ? "" : ": ") + std::string{trimmed(said)});
}

outcome<void> run_in_guest(const services& with, const config_map& args, const std::string& key,
                           const cancel_token& stop) {
  auto spec = own_instance(with.db.read(), in_project(args.at("project"), args.at("name")));
  if (!spec) return {};
  auto config = spec->read([&](auto s) { return expand(with.db.read(), s).config; });
  auto& driver = with.driver(spec->read([](auto s) { return s.getType(); }));
  auto instance = instance_key(args.at("project"), args.at("name"));
  auto running = TRY(driver.find(instance));
  if (!running || config[key].empty()) return {};
  auto plan = hook_command(config, config[key]);
  auto errors = TRY(make_pipe());
  fcntl(errors.read.get(), F_SETFL, O_NONBLOCK); // the guest can open the pipe too
  for (int stream : {0, 1}) plan.stdio[stream] = TRY(open_path("/dev/null", O_RDWR));
  plan.stdio[2] = std::move(errors.write);
  auto session = TRY(driver.exec(instance, running->leader, std::move(plan)));
  return await_hook(*session, std::move(errors.read),
                    std::chrono::seconds{parse_number<int>(args.at("timeout")).value_or(0)}, stop);
}

outcome<void> run_hook(const services& with, const config_map& args, const std::string& key, const cancel_token& stop) {
  return run_in_guest(with, args, key, stop).map_error([&](const error& why) {
    return error{why.code, key + " failed: " + why.message};
  });
}

outcome<void> run_hook_after(const services& with, const std::string& operation, const config_map& args) {
  if (access(hook_marker(with, operation).c_str(), F_OK) != 0) return {};
  cancel_token never;
  auto done = run_hook(with, args, "backups.hook.after", never);
  unlink(hook_marker(with, operation).c_str());
  auto url = url_of_in("instances", args.at("project"), args.at("name"));
  done ? resolve_warning(with, hook_failed, args.at("project"), url)
       : raise_warning(with, hook_failed, args.at("project"), url, done.error().message);
  return done;
}

} // namespace

outcome<step_done> run_backup_hook(const services& with, const step_act& act, const progress_sink&,
                                   const cancel_token& stop) {
  auto orders = input_of<repository_orders>(act);
  if (!orders) return fail(fault::internal, "The backup job is no longer running");
  if (act.arg("phase") == "after") {
    *orders->hooks = run_hook_after(with, act.operation(), act.step().args);
    return step_done{};
  }
  TRY(replace_file(hook_marker(with, act.operation()), ""));
  *orders->hooks = run_hook(with, act.step().args, "backups.hook.before", stop);
  return orders->hooks->map([] { return step_done{}; });
}

// The undo of "before" comes when the guest is no longer frozen. A warning reports its failure.
void undo_backup_hook(const services& with, const step_undo& undo) {
  if (undo.arg("phase") == "before") static_cast<void>(run_hook_after(with, undo.operation(), undo.step().args));
}

} // namespace troupe

#include "cli/instances/runs.hpp"
#include "cli/instances/streams.hpp"
#include "cli/list/text.hpp"
#include "cli/tasks/task.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

#include <iostream>
#include <unistd.h>

namespace troupe {

using nlohmann::json;

namespace {

constexpr int exit_of_broken_pipe = 141;

// A login shell by whatever the image has; minimal ones have no `su`.
constexpr const char* login = R"(if command -v su >/dev/null 2>&1; then exec su -l "$@"; else exec sh -l; fi)";

outcome<bool> is_interactive(const invocation& call) {
  auto& mode = call.text("--mode");
  bool forced = call.flag("--force-interactive"), refused = call.flag("--force-noninteractive");
  if (forced && refused) return call.misuse("Cannot combine -t with -T");
  if (forced || mode == "interactive") return true;
  if (refused || mode == "non-interactive") return false;
  return !call.flag("--disable-stdin") && isatty(STDIN_FILENO) && isatty(STDOUT_FILENO);
}

outcome<json> request_of(const invocation& call, const std::vector<std::string>& command, bool interactive) {
  json body{{"command", command}, {"wait-for-websocket", true}, {"interactive", interactive}};
  auto environment = json::object();
  if (const char* terminal = std::getenv("TERM"); interactive && terminal) environment["TERM"] = terminal;
  for (auto& typed : call.all("--env")) {
    auto equals = typed.find('=');
    environment[typed.substr(0, equals)] = equals == std::string::npos ? "" : typed.substr(equals + 1);
  }
  body["environment"] = environment;
  for (auto* who : {"user", "group"}) {
    auto id = TRY(call.number(std::string{"--"} + who, 0));
    if (id < 0 || id > UINT32_MAX) return call.misuse(std::string{"--"} + who + " must be an ID from 0 to 4294967295");
    body[who] = id;
  }
  body["cwd"] = call.text("--cwd");
  if (auto size = size_of_terminal(); interactive) body["width"] = size.width, body["height"] = size.height;
  return body;
}

/// The server infers these errors from the exit status 126 or 127, which a shell also passes on from its commands.
std::string with_command(const std::string& why, const std::string& program) {
  if (why != "Command not found" && why != "Command not executable") return why;
  return why + ": \"" + program + "\", or a command that it runs";
}

outcome<void> run_inside(const invocation& call, const std::vector<std::string>& command) {
  auto interactive = TRY(is_interactive(call));
  auto body = TRY(request_of(call, command, interactive));
  auto found = TRY(find_remote(call, call.text("INSTANCE")));
  auto& on = found.on;
  http_call post{.method = "POST", .target = on.url("/1.0/instances/" + percent_encoded(found.name) + "/exec")};
  post.headers.emplace_back("Content-Type", "application/json");
  post.body.emplace_back(dump_json(body));
  auto begun = on.at.request(post);
  if (!begun) return tl::unexpected{about(found.name, begun.error())};
  auto tied = TRY(tie_streams(on, *begun, {interactive, !call.flag("--disable-stdin"), false}));
  if (tied == streams_end::output_unread) {
    call.exit_code = exit_of_broken_pipe;
    return {};
  }
  auto path = begun->value("operation", "");
  path.resize(std::min(path.size(), path.find('?')));
  auto ended = on.at.get(path + "/wait");
  if (!ended)
    return tl::unexpected{error{ended.error().code, "The connection was lost (" + ended.error().message +
                                                        "). If the command still runs: troupe operation " +
                                                        (on.prefix().empty() ? "attach " : "wait " + on.prefix()) +
                                                        path.substr(path.rfind('/') + 1)}};
  auto code = ended->value("/metadata/return"_json_pointer, -1);
  auto why = ended->value("err", "");
  if (code < 0) return fail(fault::backend_failed, why.empty() ? "The command was not run" : why);
  if (!why.empty()) std::cerr << "Error: " << printable(with_command(why, command.front())) << '\n';
  call.exit_code = code;
  return {};
}

} // namespace

outcome<void> run_exec(const invocation& call) { return run_inside(call, call.words); }

outcome<void> run_shell(const invocation& call) {
  std::vector<std::string> command{"sh", "-c", login, "sh"};
  if (auto& user = call.text("USER"); !user.empty()) command.push_back(user);
  return run_inside(call, command);
}

} // namespace troupe

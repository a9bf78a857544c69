#include "cli/instances/console.hpp"
#include "cli/instances/instance_output.hpp"
#include "cli/instances/runs.hpp"
#include "cli/instances/streams.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

#include <iostream>

namespace troupe {

using nlohmann::json;

namespace {

/// A file of the API, on the standard output.
outcome<void> print_file(const server& at, const std::string& target) {
  http_call call{.target = target};
  call.taker = [](std::string_view, std::string_view bytes) -> outcome<void> {
    if (std::cout << bytes) return {};
    return fail(fault::backend_failed, "Cannot write the output");
  };
  return at.download(call);
}

} // namespace

outcome<void> open_console(const remote& on, const std::string& instance, std::string_view type) {
  bool is_screen = type == "vga";
  auto size = size_of_terminal();
  http_call post{.method = "POST", .target = on.url("/1.0/instances/" + percent_encoded(instance) + "/console")};
  post.headers.emplace_back("Content-Type", "application/json");
  post.body.emplace_back(
      dump_json(json{{"type", is_screen ? "vga" : "console"}, {"width", size.width}, {"height", size.height}}));
  auto begun = TRY(on.at.request(post));
  if (is_screen) return show_screen(on, begun, instance);
  std::cerr << "To detach from the console, press Ctrl-a q.\n";
  auto tied = tie_streams(on, begun, {true, true, true});
  std::cerr << '\n';
  if (!tied) return tl::unexpected{tied.error()};
  if (*tied != streams_end::closed_by_server) return {};
  // The server accepts the streams before it attaches them, so only the operation says that it refused.
  return on.at.finish(begun).map([](auto&&) {});
}

outcome<void> run_console(const invocation& call) {
  auto found = TRY(find_remote(call, call.text("INSTANCE")));
  if (!call.flag("--show-log")) return open_console(found.on, found.name, call.text("--type"));
  if (call.text("--type") == "vga") return call.misuse("--show-log applies only to the serial console");
  return print_file(found.on.at, found.on.url("/1.0/instances/" + percent_encoded(found.name) + "/console"));
}

outcome<void> run_logs(const invocation& call) {
  auto found = TRY(find_remote(call, call.text("INSTANCE")));
  auto& on = found.on;
  auto path = "/1.0/instances/" + percent_encoded(found.name);
  const bool is_console = call.text("FILE").empty() && !call.flag("--list"), follows = call.flag("--follow");
  if (follows && !is_console) return call.misuse("--follow is for the console log");
  if (is_console && (follows || TRY(on.at.get(on.url(path)))["config"].contains("image.oci.digest")))
    return print_output(on, path, follows);
  if (auto& file = call.text("FILE"); !file.empty())
    return print_file(on.at, on.url(path + "/logs/" + percent_encoded(file)));
  if (!call.flag("--list")) return print_file(on.at, on.url(path + "/console"));
  auto urls = TRY(on.at.get(on.url(path + "/logs")));
  for (auto& url : urls) {
    auto name = url.get<std::string>();
    name.resize(std::min(name.size(), name.find('?')));
    std::cout << name.substr(name.rfind('/') + 1) << '\n';
  }
  return {};
}

} // namespace troupe

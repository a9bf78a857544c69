#include "cli/http/server.hpp"
#include "cli/list/output.hpp"
#include "cli/list/terminal.hpp"
#include "cli/remote/chosen_server.hpp"
#include "cli/server/runs.hpp"
#include "messages/release.hpp"

#include <iostream>
#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

/// "json" or "yaml"; "text" and nothing: as people read it.
bool is_for_people(const invocation& call) {
  auto& format = call.text("--format");
  return format.empty() || format == "text";
}

} // namespace

outcome<void> run_info(const invocation& call) {
  auto found = find_remote(call, call.text("INSTANCE")); // "office:"
  auto member = call.flag("--target") ? "?target=" + percent_encoded(call.text("--target")) : "";
  auto facts = found ? found->on.at.get("/1.0" + member) : tl::unexpected{found.error()};
  if (!facts) return tl::unexpected{facts.error()};
  if (call.text("--format") == "json") {
    std::cout << to_json_text(*facts) << '\n';
    return {};
  }
  // Two hundred words that hardly anybody looks for: at the end, and not in anybody's face.
  const json extensions{{"api_extensions", facts->value("api_extensions", json::array())}};
  facts->erase("api_extensions");
  std::cout << to_yaml(*facts);
  if (is_terminal() && is_for_people(call))
    std::cout << "# and " << extensions["api_extensions"].size() << " API extensions: --format yaml\n";
  else
    std::cout << to_yaml(extensions);
  return {};
}

outcome<void> run_version(const invocation& call) {
  auto facts = get_there(call, "/1.0");
  std::string version = "unreachable";
  if (facts && facts->contains("environment")) { // what clients of LXD compare is another one
    auto& about = (*facts)["environment"];
    version = about.value("troupe_version", about.value("server_version", "unknown"));
  }
  if (call.text("--format") == "json")
    std::cout << to_json_text({{"client", release_version()}, {"server", version}}) << '\n';
  else
    std::cout << "Client version: " + release_version() + "\nServer version: " << version << '\n';
  return {};
}

} // namespace troupe

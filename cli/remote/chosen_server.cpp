#include "cli/remote/chosen_server.hpp"

#include <nlohmann/json.hpp>

namespace troupe {

outcome<remote> chosen_server(const invocation& call) {
  auto found = find_remote(call, call.text("REMOTE"));
  if (!found) return tl::unexpected{found.error()};
  if (found->name.empty()) return std::move(found->on);
  return call.misuse("\"" + found->name + "\" is not a remote: a remote ends with a colon, like office:");
}

outcome<nlohmann::json> get_there(const invocation& call, const std::string& target) {
  auto there = chosen_server(call);
  return there ? there->at.get(target) : tl::unexpected{there.error()};
}

outcome<void> change_there(const invocation& call, const std::string& method, const std::string& target,
                           const nlohmann::json& body) {
  auto there = chosen_server(call);
  auto done = there ? there->at.change(method, target, body) : tl::unexpected{there.error()};
  return done ? outcome<void>{} : tl::unexpected{done.error()};
}

} // namespace troupe

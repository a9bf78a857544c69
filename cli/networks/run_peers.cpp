#include "cli/networks/runs.hpp"
#include "cli/resources/kinds.hpp"

namespace troupe {

outcome<void> create_peer(const resource& peer, const invocation& call) {
  auto& target = call.text("TARGET");
  auto slash = target.find('/');
  bool has_project = slash != target.npos;
  return create_typed(peer, call,
                      {{"name", peer.name},
                       {"target_project", has_project ? target.substr(0, slash) : ""},
                       {"target_network", has_project ? target.substr(slash + 1) : target}});
}

} // namespace troupe

#include "actors/instances/instance.hpp"

namespace troupe {
namespace {

envelope<schema::ChangeInstanceState> state_request(const std::string& project, auto describe) {
  return {message<schema::ChangeInstanceState>::make(describe), std::make_shared<header>(header{.project = project})};
}

} // namespace

envelope<schema::ChangeInstanceState> change_to(const std::string& project, const char* action, bool stateful) {
  return state_request(project, [&](schema::ChangeInstanceState::Builder request) {
    request.setAction(action);
    request.setStateful(stateful);
  });
}

envelope<schema::ChangeInstanceState> stop_request(const std::string& project, const stop_options& options,
                                                   const char* action) {
  return state_request(project, [&](schema::ChangeInstanceState::Builder request) {
    request.setAction(action);
    request.setForce(options.force);
    request.setTimeout(options.timeout_s);
    request.setKillOnTimeout(options.kill_on_timeout);
    request.setKeepsEphemeral(options.keeps_ephemeral);
  });
}

} // namespace troupe

#pragma once

#include "gateway/cluster/member_client.hpp"

namespace troupe {

// What becomes of the answers of members.

/// Who reads here next shall find what he was told. So an answer waits until this member has the other one's entries of
/// the cluster's log, and after a change or an operation also its events and states.
struct answer_wait {
  member_client& client;
  member_id whom = 0;
  bool for_events = false;
};
answer_wait wait_for(member_client& client, member_id whom, const outgoing_request& request);

/// Its metadata as JSON, or its error.
std::shared_ptr<member_answer> into_metadata(answer_wait wait, std::function<void(outcome<std::string>)> then);
/// Its body in a file without a name.
std::shared_ptr<member_answer> into_file(member_client& client, std::function<void(outcome<unique_fd>)> then);
/// To the client that has asked, as it comes: also streams and upgraded connections.
std::shared_ptr<member_answer> into_responder(answer_wait wait, responder to);
/// The number of the member's last own event.
std::shared_ptr<member_answer> into_event_count(std::function<void(outcome<uint64_t>)> then);
/// An upgraded connection is joined to that socket, which is closed if there is none.
std::shared_ptr<member_answer> into_socket(unique_fd socket);

} // namespace troupe

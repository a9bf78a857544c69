#include "actors/cloud/cloud_host.hpp"

#include "messages/json_read.hpp"
#include "messages/try.hpp"
#include "runtime/awaited.hpp"

namespace troupe::cloud {

cloud_host::cloud_host(services& shared, founder found)
    : with{shared}, found_cluster{std::move(found)}, processes{shared.io, shared.dir, [&shared] {
                                                                 post(shared.find(role::cloud), service_exited{});
                                                               }} {}

outcome<nlohmann::json> cloud_host::request(member_id whom, member_rest_request what) const {
  awaited<outcome<std::string>> reply;
  call_member_by_rest(with, whom, std::move(what), reply);
  return reply.get().and_then(parse_json_text);
}

} // namespace troupe::cloud

#include "gateway/migration/job_peers.hpp"

#include "actors/storage/volumes.hpp"
#include "gateway/cluster/cluster_door.hpp"
#include "gateway/cluster/member_client.hpp"
#include "gateway/http/tls_identity.hpp"
#include "gateway/migration/beginning.hpp"
#include "gateway/trust/server_certificate.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <future>
#include <mutex>

namespace troupe {
namespace {

template <class Post>
outcome<operation_record> begin_pull(door_context& context, const envelope<Post>& post, role whom, letter request) {
  auto sender = TRY(post.body.read([](auto body) { return sender_of(body); }));
  auto begun = TRY(
      read_answer<operation_record>(ask_and_wait(context.with.system, context.with.find(whom), std::move(request))));
  receive(context, post.head->who, begun, sender);
  return begun;
}

} // namespace

outcome<std::string> job_peers::call(const std::string& address, const std::string& fingerprint,
                                     const member_rest_request& request) {
  static std::mutex creation; // each job calls from its own thread
  auto own = TRY([&] {
    std::lock_guard hold{creation};
    return load_or_make_replication_certificate(context_.with.dir.path, context_.with.server_name);
  }());
  auto door = cluster_door::of(context_.with);
  if (!door) return fail(fault::busy, "The server is stopping");
  auto result = std::make_shared<std::promise<outcome<std::string>>>();
  door->call_by_rest(member_way{{}, address, lower(fingerprint), tls_identity::make_client(own.certificate, own.key)},
                     request, [result](outcome<std::string> json) { result->set_value(std::move(json)); });
  return result->get_future().get();
}

outcome<operation_record> job_peers::receive(const envelope<schema::CreateInstance>& request) {
  return begin_pull(context_, request, role::instances, request);
}

outcome<operation_record> job_peers::receive(const std::string& pool, const envelope<schema::VolumesPost>& request) {
  return begin_pull(context_, request, role::pools, create_volume{pool, request});
}

} // namespace troupe

#include "gateway/migration/job_peers.hpp"

#include "actors/storage/volumes.hpp"
#include "gateway/cluster/cluster_door.hpp"
#include "gateway/cluster/member_client.hpp"
#include "gateway/http/tls_identity.hpp"
#include "gateway/migration/beginning.hpp"
#include "gateway/trust/server_certificate.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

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

outcome<std::string> job_peers::call(job_context& job, const std::string& address, const std::string& fingerprint,
                                     const member_rest_request& request) {
  auto own = TRY(load_or_make_replication_certificate(context_.with.dir.path, context_.with.server_name));
  auto door = cluster_door::of(context_.with);
  if (!door) return fail(fault::busy, "The server is stopping");
  awaited<outcome<std::string>> result;
  auto is_other = std::make_shared<std::atomic<bool>>();
  door->call_by_rest(member_way{{},
                                address,
                                lower(fingerprint),
                                tls_identity::make_client(own.certificate, own.key),
                                [is_other] { *is_other = true; }},
                     request, result);
  TRY(job.wait([&] { return result.is_ready(); }));
  if (*is_other)
    return fail(fault::precondition, "The server at " + address +
                                         " has another certificate; if it is the source, update source.fingerprint");
  return result.get();
}

outcome<operation_record> job_peers::receive(const envelope<schema::CreateInstance>& request) {
  return begin_pull(context_, request, role::instances, request);
}

outcome<operation_record> job_peers::receive(const std::string& pool, const envelope<schema::VolumesPost>& request) {
  return begin_pull(context_, request, role::pools, create_volume{pool, request});
}

} // namespace troupe

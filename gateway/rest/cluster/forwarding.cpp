#include "gateway/rest/cluster/forwarding.hpp"

#include "actors/records/versioned_ids.hpp"
#include "gateway/cluster/cluster_door.hpp"
#include "gateway/cluster/destination.hpp"
#include "gateway/rest/ids.hpp"
#include "gateway/streams/live_streams.hpp"

namespace troupe {
namespace {

using serve_here = std::function<void(const rest_request&)>;

// An upload says where it goes by its query alone; the JSON of a route that takes uploads is small, and in memory.
std::string json_text_of(const http_request& request) {
  if (!request.spool) return request.body;
  std::string out(request.spool_size <= 64 << 10 ? request.spool_size : 0, '\0');
  return pread(request.spool.get(), out.data(), out.size(), 0) == static_cast<ssize_t>(out.size()) ? out : "";
}

// A change that has reached a leader waits until its fate is known. Its client need not.
void bound_waiting(const rest_request& one) {
  one.context.streams.after(2 * leader_patience, [answer = one.answer, cluster = one.with().cluster] {
    if (auto now = cluster->now(); now.self != 0 && now.leader == 0)
      answer.send(error_response({fault::unavailable, "This member has lost the majority of the cluster's voters; the "
                                                      "change may still be applied when quorum returns"}));
  });
}

// Without a leader no events come from other members, and a client would wait for the end of its operation in vain.
void pass_on_request(const rest_request& one, member_id to) {
  auto door = cluster_door::of(one.with());
  if (one.http->method == "GET" || one.http->method == "HEAD")
    return door->forward(to, *one.http, one.head, one.answer);
  door->after_election([one, to, door] {
    one.with().cluster->now().leader != 0 ? door->forward(to, *one.http, one.head, one.answer)
                                          : reply_error(one, one.with().cluster->why_no_quorum());
  });
}

// A change is validated against this member's records, which may lack what the client has just created through
// another member. Requests to an instance, such as commands and file transfers, do not pay for that.
bool changes_resources(const route& row) {
  return row.method != "GET" && row.pattern.starts_with("/1.0") && !row.pattern.starts_with("/1.0/instances/");
}

void find_member_for(const rest_request& one, const route& row, const serve_here& here, bool is_caught_up) try {
  auto records = one.with().db.read();
  auto head = *one.head;
  head.plan = is_true(one.http->parameter("plan"));
  head.request_id = one.http->header("Idempotency-Key");
  routed_request asked{row.method, row.pattern, one.parameters,
                       head,       one.project, std::string{one.http->parameter("target")}};
  asked.measures = one.recursion() > 0;
  if (row.pattern == "/1.0/events" && is_true(one.http->parameter("worker")))
    route_to_workers(one.with(), records, asked, std::string{one.http->parameter("durable")});
  asked.body = [&] { return json_text_of(*one.http); };
  if (!is_caught_up && (changes_resources(row) || needs_latest_records(records, asked)))
    return cluster_door::of(one.with())->after_catching_up([one, &row, here] {
      find_member_for(one, row, here, true);
    });
  auto to = destination_of(one.with(), records, asked);
  if (!to)
    return head.plan && row.change == starts::operation ? reply_plan(one, tl::unexpected{to.error()})
                                                        : reply_error(one, to.error());
  if (*to != own_member(records) && has_binding(*one.http)) {
    auto format = find_member(records, *to)->record.read([](auto m) { return m.getFormat(); });
    if (format < ids_format)
      return reply_error(one, {fault::unsupported,
                               "The cluster member for this request needs a newer release to check its conditions"});
  }
  if (*to != own_member(records)) return pass_on_request(one, *to);
  if (row.method != "GET" && row.who != access::open && !row.upload && row.pattern.starts_with("/1.0"))
    bound_waiting(one);
  here(one);
} catch (const std::exception& broken) { // malformed stored or sent data; never the end of the daemon
  log().error("{} {}: {}", one.http->method, one.http->path, broken.what());
  reply_error(one, {fault::internal, "The request could not be handled"});
}

} // namespace

void serve_in_cluster(const rest_request& one, const route& row, const serve_here& here) {
  find_member_for(one, row, here, false);
}

} // namespace troupe

#include "actors/takeover/takeover.hpp"
#include "gateway/rest/request.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/trust/tls_listeners.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <shared_mutex>

namespace troupe {
namespace {

struct takeover_step {
  std::string_view name;
  takeover_answer (*run)(const takeover_call&);
  bool runs_alone = false; // a client that was killed may have left requests running, which an undo must not overtake
};

takeover_answer do_nothing(const takeover_call&) { return nlohmann::json::object(); }

constexpr takeover_step takeover_steps[] = {
    {"review", review_inventory},     {"image", adopt_image},        {"pool", adopt_pool},
    {"volume", adopt_volume},         {"instance", adopt_instance},  {"compare", compare_pools},
    {"release", release_pools, true}, {"return", return_pool, true}, {"finish", finish_pools},
    {"keep", keep_pools, true},       {"wait", do_nothing, true},
};

// The inventory of a large server exceeds the limit of other JSON bodies, so it is spooled.
outcome<std::string> run_takeover_step(const rest_request& from, const takeover_step& step) try {
  static std::shared_mutex running;
  auto shared = step.runs_alone ? std::shared_lock<std::shared_mutex>{} : std::shared_lock{running};
  auto alone = step.runs_alone ? std::unique_lock{running} : std::unique_lock<std::shared_mutex>{};
  auto body = TRY(parse_json_text(TRY(read_all(from.http->spool.get(), "the request"))));
  return dump_json(TRY(step.run({from.with(), from.head, body})));
} catch (const std::exception& problem) {
  return fail(fault::invalid, problem.what());
}

} // namespace

// The requests name files of the host.
void post_takeover_step(const rest_request& from) {
  if (!from.http->peer.address.empty() || from.http->peer.uid != 0)
    return reply_error(from, {fault::forbidden, "Only root on the server's host can run a takeover"});
  if (from.parameter(0) == "listen")
    return reply_from_blocking_thread(from, [&listeners = from.context.listeners]() -> outcome<std::string> {
      TRY(listeners.reload());
      TRY(listeners.serve_former_socket());
      return "{}";
    });
  auto* step = std::ranges::find(takeover_steps, from.parameter(0), &takeover_step::name);
  if (step == std::end(takeover_steps)) return reply_error(from, {fault::not_found, "Unknown step of a takeover"});
  reply_from_blocking_thread(from, [from, step] { return run_takeover_step(from, *step); });
}

} // namespace troupe

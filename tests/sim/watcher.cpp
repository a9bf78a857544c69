#include "tests/sim/watcher.hpp"

#include "cli/libtroupe/troupe/controller.hpp"
#include "gateway/trust/door.hpp"
#include "gateway/views/watch_rows.hpp"
#include "messages/config_key.hpp"
#include "messages/json_text.hpp"
#include "tests/sim/client.hpp"

namespace troupe::sim {
namespace {

resource_cache watched;
daemon* watched_daemon = nullptr; // null: the watch has ended
uint64_t watch_number = 0;
bool is_watch_checked = false;

void take_watched(const delivery& one) {
  if (one.what == delivery::kind::marker) return void(watched.end_snapshot());
  one.event.read([&](auto row) { one.what == delivery::kind::removed ? watched.remove(row) : watched.put(row); });
}

// The reader is slow at times, so that changes are coalesced.
void open_watch(daemon& at, uint64_t number) {
  auto reader = std::make_shared<subscription_ptr>();
  open_subscription request{.watch = true, .render = watch_rows(*at.with)};
  request.deliver = [&at, number, reader](const delivery& one) {
    if (number != watch_number || at.has_crashed) return reader->reset();
    take_watched(one);
    schedule(&at, latency(1ms, 1s), [reader] {
      if (*reader) (*reader)->grant(1);
    });
  };
  request.ended = [number](const error&) {
    if (number == watch_number) watched_daemon = nullptr;
  };
  auto opened = [reader, ended = request.ended](const outcome<subscription_ptr>& made) {
    made ? (*reader = *made)->grant(8) : ended(made.error());
  };
  ask_through<subscription_ptr>(role::rest_door, *at.with, role::events, opened, request);
}

bool has_cluster() {
  return std::ranges::any_of(hosts(), [](const host* one) { return serves(*one) && !is_outside(*one); });
}

bool has_lost_watch() {
  return watched_daemon == nullptr || watched_daemon->has_crashed || (is_outside(watched_daemon->on) && has_cluster());
}

/// The URLs of all that the lists have, with the IDs and versions of resources.
std::map<std::string, json> listed_resources(host& at) {
  std::map<std::string, json> out{{"/1.0", nullptr}};
  if (auto cloud = call(at, {"GET", "/1.0/cloud"}).metadata;
      cloud.is_object() && cloud.value("state", "none") != "none")
    out["/1.0/cloud"];
  for (const auto& one : must_call(at, {"GET", "/1.0/ids?all-projects=true&recursion=1"})) out[one.at("url")] = one;
  for (const auto* list : {"/1.0/warnings", "/1.0/trash?all-projects=true"})
    for (const auto& url : must_call(at, {"GET", list})) out[url];
  for (const auto& same_status : must_call(at, {"GET", "/1.0/operations?all-projects=true&recursion=1"}))
    for (const auto& one : same_status)
      if (one.at("status_code") < 200) out["/1.0/operations/" + one.value("id", "")];
  return out;
}

// A GET adds measured sizes, passwords, and the keys that an instance's status implies.
std::string difference_of(host& at, const watched_resource& cached) {
  auto shown = call(at, {"GET", cached.url}).metadata;
  for (const auto& [field, value] : cached.object.items()) {
    auto& listed = shown[field];
    if (cached.kind == "instance" && field == "config" && listed.is_object())
      std::erase_if(listed.get_ref<json::object_t&>(), [&stored = value](const auto& key) {
        return matches_key("volatile.idmap. volatile.last_state.", key.first) && !stored.contains(key.first);
      });
    if (cached.kind == "backup-job" && field == "config" && listed.is_object()) listed.erase("password");
    if (listed != value && field != "size")
      return field + " is " + dump_json(value) + " instead of " + dump_json(listed);
  }
  return {};
}

/// Empty: there is none.
std::string watch_difference() {
  if (has_lost_watch() || !watched.is_current()) return "it has no snapshot";
  auto& at = watched_daemon->on;
  auto listed = listed_resources(at);
  for (auto all = watched.all(); const auto& [url, cached] : all) {
    auto found = listed.extract(url);
    if (!found) return "it has " + url;
    if (auto& it = found.mapped(); !it.is_null() && (it["id"] != cached.id || it["version"] != cached.version))
      return "it has another ID or version of " + url;
    if (auto problem = difference_of(at, cached); !problem.empty()) return problem.append(" in ").append(url);
  }
  return listed.empty() ? "" : "it lacks " + listed.begin()->first;
}

void watch_anew() {
  auto& chosen = has_cluster() ? any_running_host() : *hosts().front();
  if (!serves(chosen)) return;
  auto* at = watched_daemon = chosen.running;
  watched.begin_snapshot();
  schedule(at, {}, [at, number = ++watch_number] { open_watch(*at, number); });
}

} // namespace

// The pause grows, because a run can last a year.
void start_watcher() {
  start_fiber(nullptr, [] {
    wait_until([] { return !hosts().empty(); }, 1h);
    for (auto leaves_at = now() + random_time(30s); !is_watch_checked; wait_for(200ms + now() / 100)) {
      bool leaves = now() > leaves_at;
      if (leaves) leaves_at = duration::max();
      if (leaves || has_lost_watch()) watch_anew();
    }
  });
}

void check_watcher() {
  is_watch_checked = true;
  auto deadline = now() + 30s;
  for (auto problem = watch_difference(); !problem.empty(); problem = watch_difference()) {
    require(now() < deadline, "The cache of a watch differs from the lists: " + problem);
    if (has_lost_watch()) watch_anew();
    wait_for(1s);
  }
}

} // namespace troupe::sim

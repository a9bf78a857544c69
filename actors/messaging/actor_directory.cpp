#include "actors/messaging/actor_directory.hpp"

#include <caf/actor.hpp>
#include <caf/actor_cast.hpp>

namespace troupe {
namespace {

message<schema::Actor> view_of_actor(const actor_info& info) {
  return message<schema::Actor>::make([&](schema::Actor::Builder out) {
    out.setId(info.id);
    out.setParent(info.parent);
    out.setMailbox(static_cast<uint64_t>(std::max<int64_t>(info.waiting, 0)));
    out.setHandled(info.handled);
    out.setBusyNs(info.busy_ns);
    out.setRestarts(info.restarts);
    std::lock_guard hold{info.lock};
    if (!info.requests.empty()) out.setWaitingFor(info.requests.begin()->second.receiver->id);
  });
}

} // namespace

void actor_directory::enter(const std::shared_ptr<actor_info>& info, const caf::actor& actor) {
  info->address = actor.address();
  {
    std::lock_guard hold{listed_->lock};
    listed_->by_id.insert_or_assign(info->id, info);
  }
  caf::actor_cast<caf::abstract_actor*>(actor)->attach_functor([listed = listed_, info] {
    std::scoped_lock hold{listed->lock, info->lock};
    info->requests.clear();
    // Its successor may be listed already.
    if (auto at = listed->by_id.find(info->id); at != listed->by_id.end() && at->second == info)
      listed->by_id.erase(at);
  });
}

std::vector<std::shared_ptr<actor_info>> actor_directory::all() const {
  std::vector<std::shared_ptr<actor_info>> out;
  std::lock_guard hold{listed_->lock};
  for (auto& [id, info] : listed_->by_id) out.push_back(info);
  return out;
}

std::vector<message<schema::Actor>> actor_directory::tree() const {
  std::multimap<std::string, std::shared_ptr<actor_info>> by_parent;
  for (auto& info : all()) by_parent.emplace(info->parent, info);
  std::vector<message<schema::Actor>> out;
  auto add_children = [&](auto& recurse, const std::string& parent) -> void {
    for (auto [at, end] = by_parent.equal_range(parent); at != end; ++at) {
      out.push_back(view_of_actor(*at->second));
      recurse(recurse, at->second->id);
    }
  };
  add_children(add_children, "");
  return out;
}

std::map<std::string, std::string> actor_directory::overdue(actor_info::time now) const {
  std::map<std::string, std::string> out;
  for (auto& sender : all()) {
    std::lock_guard hold{sender->lock};
    for (auto& [number, request] : sender->requests)
      if (request.overdue <= now) out.emplace(request.receiver->id, sender->id);
  }
  return out;
}

} // namespace troupe

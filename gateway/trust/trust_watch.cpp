#include "gateway/trust/trust_watch.hpp"

#include "actors/access/access_change.hpp"
#include "actors/messaging/cluster_view.hpp"
#include "actors/operations/tenant_admission.hpp"
#include "gateway/trust/event_follower.hpp"
#include "gateway/trust/expiries.hpp"
#include "gateway/trust/trust.hpp"

#include <algorithm>
#include <condition_variable>
#include <deque>
#include <mutex>
#include <optional>

namespace troupe {

struct trust_watch::data : std::enable_shared_from_this<trust_watch::data> {
  data(services& s, std::function<void(const std::string&)> l, std::function<void()> d)
      : with{s}, lost{std::move(l)}, distrusted{std::move(d)} {}

  void cut(message<schema::Event> event);
  void cut(const std::string& user);
  void run(std::function<void()> work);
  bool is_repeated(const message<schema::Event>& event);

  services& with;
  std::function<void(const std::string&)> lost;
  std::function<void()> distrusted;
  std::mutex lock;
  std::condition_variable idle;
  int cutting = 0; // guarded by lock, as what follows
  bool closed = false;
  std::deque<std::string> seen_once; // the latest events of other members, see is_repeated
  std::optional<event_follower> events;
  std::optional<expiries> ends;
};

namespace {

// The users of identities whose groups or provider's groups were changed.
std::vector<std::string> members_of(const snapshot& records, const std::string& group, bool of_provider) {
  std::vector<std::string> out;
  each_identity(records, [&](std::string_view, const identity_record& one) {
    auto theirs = of_provider ? one.read([](auto i) { return to_vector(i.getProviderGroups()); })
                              : effective_groups(records, one);
    if (std::ranges::contains(theirs, group)) out.push_back(one.read([](auto i) { return text(i.getId()); }));
  });
  return out;
}

std::vector<std::string> users_of_provider(const snapshot& records) {
  std::vector<std::string> out;
  records.scan(table::identities, identity_key("oidc", ""), [&](std::string_view, std::string_view bytes) {
    out.push_back(identity_record::from_bytes(bytes).read([](auto i) { return text(i.getId()); }));
    return true;
  });
  return out;
}

std::vector<std::string> tenants_of(const snapshot& records, const std::string& project) {
  std::vector<std::string> out;
  auto add = [&](const std::string& protocol, const std::string& name) {
    auto who = with_current_permissions({.username = name, .protocol = protocol, .level = trust::none}, records);
    if (who && is_tenant(*who) && who->knows(project)) out.push_back(name);
  };
  for (const auto& key : keys_of(records, table::certificates)) add("tls", key);
  for (const auto& key : keys_of(records, table::identities))
    add(key.substr(0, key.find('/')), key.substr(key.find('/') + 1));
  if (auto config = project_config(records, project); config.contains(project_owner_key))
    out.push_back(config.at(project_owner_key));
  return out;
}

/// Whom the event is about who may do less now than before; by user name.
std::vector<std::string> losers_of(const snapshot& records, const message<schema::Event>& event) {
  return event.read([&](schema::Event::Reader e) -> std::vector<std::string> {
    auto kind = view(e.getKind());
    auto name = text(e.getEntity());
    auto context = to_map(e.getContext());
    if (view(e.getAction()) == "certificate-deleted") return {name};
    if (get(context, narrowed_mark) != "true") return {};
    if (kind == "certificate") return {name};
    if (kind == "project") return tenants_of(records, name);
    if (kind == "server") return users_of_provider(records);
    if (kind == "identity") return {name.substr(name.find('/') + 1)};
    auto was = get(context, "old_name");
    return members_of(records, was.empty() ? name : std::string{was}, kind == "identity-provider-group");
  });
}

} // namespace

// Another member's event comes with its change, and again by the event log. A client may have connected again by then.
bool trust_watch::data::is_repeated(const message<schema::Event>& event) {
  constexpr size_t remembered_max = 1024;
  auto name = event.read([](schema::Event::Reader e) {
    return e.getOperation().size() == 0 ? "" : text(e.getOperation()) + text(e.getAction()) + text(e.getEntity());
  });
  std::lock_guard guard{lock};
  if (name.empty()) return false;
  if (std::erase(seen_once, name) > 0) return true;
  if (seen_once.size() == remembered_max) seen_once.pop_front();
  seen_once.push_back(std::move(name));
  return false;
}

void trust_watch::data::cut(message<schema::Event> event) {
  if (is_repeated(event)) return;
  run([this, event = std::move(event)] {
    for (auto losers = losers_of(with.db.read(), event); auto& user : losers) {
      ends->erase(user); // its next credential may expire earlier
      post(with.find(role::operations), permissions_narrowed{user});
      lost(user);
    }
    event.read([&](schema::Event::Reader e) {
      if (view(e.getAction()) == "cluster-quorum-lost" || view(e.getAction()) == "cluster-restored")
        std::ranges::for_each(ends->names(), lost);
      if (to_map(e.getContext()).contains(authority_mark)) distrusted();
      constexpr int64_t last_answers_seconds = 10; // the request that removes a member may have come through it
      if (view(e.getAction()) == "cluster-member-removed")
        ends->set(std::string{get(to_map(e.getContext()), "fingerprint")}, now_seconds() + last_answers_seconds);
    });
  });
}

void trust_watch::data::cut(const std::string& user) {
  run([this, user] { lost(user); });
}

void trust_watch::data::run(std::function<void()> work) {
  {
    std::lock_guard guard{lock};
    if (closed) return;
    ++cutting;
  }
  auto whole = [self = shared_from_this(), work = std::move(work)] {
    work();
    std::lock_guard guard{self->lock};
    --self->cutting;
    self->idle.notify_all();
  };
  if (!with.urgent->submit(whole)) whole(); // better late than never
}

trust_watch::trust_watch(services& with, std::function<void(const std::string&)> lost, std::function<void()> distrusted)
    : data_{std::make_shared<data>(with, std::move(lost), std::move(distrusted))} {
  event_filter filter;
  filter.subjects = {"_.certificate.>", "_.identity.>",       "_.auth-group.>", "_.identity-provider-group.>",
                     "*.server.>",      "_.cluster-member.>", "_.cluster.>",    "*.project.*.updated"};
  filter.types = {"lifecycle"};
  std::weak_ptr<data> weak = data_;
  data_->events.emplace(with, std::move(filter), [weak](const message<schema::Event>& event) {
    if (auto self = weak.lock()) self->cut(event);
  });
  data_->ends.emplace(with.io, [d = data_.get()](const std::string& user) { d->cut(user); });
  data_->events->start();
  with.cluster->watch_access([weak](const message<schema::Event>& event) {
    if (auto self = weak.lock()) self->cut(event);
  });
}

void trust_watch::trusts(const std::string& user, int64_t until) { data_->ends->set(user, until); }

trust_watch::~trust_watch() { stop(); }

void trust_watch::stop() {
  data_->with.cluster->watch_access(nullptr);
  data_->events.reset();
  std::unique_lock guard{data_->lock};
  data_->closed = true;
  data_->idle.wait(guard, [this] { return data_->cutting == 0; });
}

} // namespace troupe

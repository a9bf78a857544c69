#include "backends/storage/ceph/rbd_attachments.hpp"

#include "backends/storage/ceph/removal_claim.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

constexpr std::string_view whole_image = "image";

std::string map_keys_of(const std::string& handle) { return "map/" + handle + '/'; }
std::string map_key(const std::string& handle, std::string_view view = {}) {
  return map_keys_of(handle).append(view.empty() ? whole_image : view);
}
/// Empty if the key is that of a whole image.
std::string view_in(const std::string& key) {
  auto view = key.substr(key.rfind('/') + 1);
  return view.starts_with(whole_image) ? "" : view;
}
// The record of a blocklisted client moves here, so that its member unmaps the device when it returns.
std::string fenced_key(const std::string& holder, const std::string& client) {
  return "fenced/" + holder + '/' + client;
}
constexpr char newer_view = 'x'; // appended to the key of a reader's view that cannot be unmapped yet
std::string view_image(const std::string& view) { return "troupe_view_" + view; }

} // namespace

std::string rbd_attachments::record::text() const {
  return dump_json(nlohmann::json{{"holder", holder}, {"image", image}, {"client", client}, {"source", source}});
}

rbd_attachments::record rbd_attachments::record::parse(const std::string& text) {
  auto in = try_parse_json(text);
  return in.is_object()
             ? record{in.value("holder", ""), in.value("image", ""), in.value("client", ""), in.value("source", "")}
             : record{};
}

std::mutex& rbd_attachments::lock_of(const std::string& key) {
  auto length = view_in(key).empty() ? key.rfind('/') : key.find_last_not_of(newer_view) + 1;
  return locks_[std::hash<std::string>{}(key.substr(0, length)) % locks_.size()];
}

outcome<void> rbd_attachments::load() {
  auto all = TRY(calls_->scan("map/"));
  all.merge(TRY(calls_->scan(fenced_key(calls_->holder(), ""))));
  std::lock_guard lock{mutex_};
  for (auto& [key, text] : all)
    if (auto found = record::parse(text); found.holder == calls_->holder())
      own_.try_emplace(key, own_attachment{found});
  return {};
}

outcome<attached_part> rbd_attachments::open_device(const std::string& handle, const std::string& key,
                                                    const record& now, const std::string& node) {
  auto device = open_path(node, O_RDONLY);
  std::lock_guard lock{mutex_};
  own_[key].as = now;
  own_[key].users += device.has_value();
  own_[key].was_used = true;
  if (!device) return fail(fault::backend_failed, device.error().message);
  return attached_part{handle, node, std::move(*device), view_in(key), {}, key};
}

// Both writes need the part to be this member's, so a takeover either sees the client or makes the second one fail.
outcome<attached_part> rbd_attachments::map(const std::string& handle, const std::string& key, record now,
                                            const std::string& before) {
  {
    std::lock_guard lock{mutex_};
    own_[key].as = now;
  }
  auto store = [&](const std::string& former) {
    config_map keys{{key, now.text()}}, expected{{key, former}};
    return now.source.empty() ? catalog_->set_while_holding(handle, keys, expected) : calls_->set(keys, expected);
  };
  auto unmapped = now.text();
  TRY(store(before));
  auto lock = TRY(lock_for_change(place_));
  auto mapping = TRY(mapper_.map(*calls_, now.image, lock.get()));
  now.client = mapping.client;
  auto recorded = store(unmapped);
  if (recorded) return open_device(handle, key, now, mapping.node);
  static_cast<void>(mapper_.unmap(mapping)); // else `tidy` does it
  return tl::unexpected{recorded.error()};
}

outcome<attached_part> rbd_attachments::attach_image(const std::string& handle, const std::string& id) {
  auto key = map_key(handle);
  std::lock_guard one_at_a_time{lock_of(key)};
  // In this order: the record of a member that has taken the part over must not get it blocklisted.
  auto all = TRY(calls_->scan(key));
  if (!TRY(catalog_->holds(handle))) return taken_over();
  auto self = calls_->holder();
  for (auto& each : mapper_.mappings(calls_->site(), id)) {
    for (auto& [at, text] : all)
      if (auto was = record::parse(text); was.holder == self && each.client == was.client)
        return open_device(handle, at, was, each.node);
    static_cast<void>(mapper_.unmap(each)); // it is blocklisted, or nothing was ever written through it
  }
  bool has_twin = false;
  for (auto& [at, text] : all) {
    auto holder = record::parse(text).holder;
    bool is_twin = holder != self && TRY(catalog_->holds(handle, holder));
    if (!is_twin) TRY(end(at, text));
    has_twin |= is_twin;
  }
  return map(handle, has_twin ? key + '.' + self : key, {self, id}, "");
}

// Needs the key's lock.
outcome<attached_part> rbd_attachments::map_view(const std::string& handle, const std::string& key, record now,
                                                 const image_maker& make) {
  {
    std::lock_guard lock{mutex_};
    own_[key].as = now;
  }
  auto before = now.text();
  TRY(calls_->set({{key, before}}));
  now.image = TRY(make(view_image(view_in(key))));
  return map(handle, key, now, before);
}

outcome<attached_part> rbd_attachments::attach_view(const std::string& handle, const image_maker& make) {
  auto key = map_key(handle, make_uuid_v4());
  std::lock_guard one_at_a_time{lock_of(key)};
  return map_view(handle, key, {calls_->holder()}, make);
}

// A view whose readers have all left may be older than the last write. It is replaced, even if a guest keeps it open.
outcome<attached_part> rbd_attachments::attach_copy(const std::string& handle, const std::string& id,
                                                    const image_maker& make) {
  auto key = map_key(handle, calls_->holder() + '_' + id);
  std::lock_guard one_at_a_time{lock_of(key)};
  if (auto all = TRY(calls_->scan(key)); !all.empty()) key = all.rbegin()->first;
  if (auto ended = end_own(key); !ended && ended.error().code != fault::in_use) return tl::unexpected{ended.error()};
  if (std::lock_guard lock{mutex_}; own_.contains(key) && own_[key].users == 0 && own_[key].was_used) key += newer_view;
  if (auto text = TRY(calls_->value_of(key)); !text.empty()) {
    auto was = record::parse(text);
    for (auto& each : mapper_.mappings(calls_->site(), was.image))
      if (each.client == was.client) return open_device(handle, key, was, each.node);
    TRY(end(key, text));
  }
  return map_view(handle, key, {.holder = calls_->holder(), .source = id}, make);
}

outcome<void> rbd_attachments::remove_view(const std::string& name, const record& was) {
  constexpr const char* what = "Cannot remove the view of a snapshot";
  TRY(unless_missing(calls_->change("remove", {{"name", name}}, what)));
  if (was.source.empty()) return {};
  auto source = calls_->ask("describe", {{"id", was.source}}, what);
  if (!source) return unless_missing(source);
  for (const auto& snapshot : source->at("snapshots"))
    if (snapshot.at("name") == name)
      return unless_missing(
          calls_->change("remove_snapshot", {{"id", was.source}, {"snapshot", snapshot.at("number")}}, what));
  return {};
}

outcome<void> rbd_attachments::unmap_here(const record& was) {
  if (was.image.empty()) return {};
  for (auto& each : mapper_.mappings(calls_->site(), was.image))
    if (was.client.empty() || each.client == was.client) TRY(mapper_.unmap(each));
  return {};
}

// Such a client may still have writes to send: its host is another one, or has restarted.
bool rbd_attachments::has_client_elsewhere(const record& was) const {
  if (was.client.empty()) return false;
  if (was.holder != calls_->holder()) return true;
  return std::ranges::count(mapper_.mappings(calls_->site(), was.image), was.client, &rbd_mapping::client) == 0;
}

outcome<void> rbd_attachments::end(const std::string& key, const std::string& text) {
  if (auto was = record::parse(text); has_client_elsewhere(was))
    TRY(calls_->change("fence", {{"client", was.client}, {"id", was.image}},
                       "Cannot blocklist the Ceph client " + was.client + ", which had the storage volume"));
  return release(key, text);
}

// Ceph refuses to remove a view that another host has mapped.
outcome<void> rbd_attachments::release(const std::string& key, const std::string& text) {
  auto was = record::parse(text);
  bool is_own = was.holder == calls_->holder();
  if (is_own) TRY(unmap_here(was));
  auto view = view_image(view_in(key));
  auto remove = [&] { return remove_view(view, was); };
  auto removed = view_in(key).empty() ? outcome<void>{}
                 : was.source.empty() ? remove()
                                      : with_removal_claim(*calls_, view, std::chrono::minutes{10}, remove);
  if (!was.source.empty()) has_freed_ = true;
  TRY(std::move(removed));
  config_map change{{key, ""}};
  if (!is_own && !was.client.empty()) change.emplace(fenced_key(was.holder, was.client), text);
  auto erased = calls_->set(change, {{key, text}});
  if (erased || erased.error().code != fault::precondition) return erased;
  if (is_own) return calls_->set({{fenced_key(was.holder, was.client), ""}}); // another member has just ended it
  auto now = TRY(calls_->value_of(key)); // its member has ended it too, or another member has the part by now
  return now.empty() ? outcome<void>{} : erased;
}

// Needs the key's lock. After a takeover the record is gone or another member's, and only the device is left.
// This blocklists no client, because a copy of this server may be running on another host. The record of such a
// client stays until the image is attached or removed.
outcome<void> rbd_attachments::end_own(const std::string& key) {
  std::unique_lock lock{mutex_};
  auto at = own_.find(key);
  if (at == own_.end() || at->second.users > 0) return {};
  auto was = at->second.as;
  lock.unlock();
  auto text = TRY(calls_->value_of(key));
  if (auto fenced = fenced_key(was.holder, was.client); key == fenced || record::parse(text).holder != was.holder)
    TRY(unmap_here(was).and_then([&] { return calls_->set({{fenced, ""}}); }));
  else if (!view_in(key).empty() || !has_client_elsewhere(record::parse(text)))
    TRY(release(key, text));
  lock.lock();
  own_.erase(key);
  return {};
}

void rbd_attachments::detach(attached_part part) {
  const auto& key = part.record;
  part.device.reset();
  std::lock_guard one_at_a_time{lock_of(key)};
  if (std::lock_guard lock{mutex_}; own_.contains(key)) --own_[key].users;
  static_cast<void>(end_own(key)); // `tidy` tries again
}

outcome<void> rbd_attachments::fence_others(const std::string& handle) {
  auto key = map_key(handle);
  std::lock_guard one_at_a_time{lock_of(key)};
  for (auto all = TRY(calls_->scan(key)); auto& [at, text] : all)
    if (record::parse(text).holder != calls_->holder() && TRY(catalog_->holds(handle))) TRY(end(at, text));
  return {};
}

outcome<void> rbd_attachments::end_all(const std::string& handle) {
  for (auto all = TRY(calls_->scan(map_keys_of(handle))); auto& each : all) {
    std::lock_guard one_at_a_time{lock_of(each.first)};
    if (auto text = TRY(calls_->value_of(each.first)); !text.empty()) TRY(end(each.first, text));
  }
  return {};
}

void rbd_attachments::tidy() {
  std::vector<std::string> unused;
  {
    std::lock_guard lock{mutex_};
    for (auto& [key, each] : own_)
      if (each.users == 0) unused.push_back(key);
  }
  for (auto& key : unused) {
    std::lock_guard one_at_a_time{lock_of(key)};
    static_cast<void>(end_own(key)); // an instance may have it open
  }
}

bool rbd_attachments::needs_tidying() const {
  std::lock_guard lock{mutex_};
  return std::ranges::any_of(own_, [](auto& each) { return each.second.users == 0; });
}

} // namespace troupe

#include "backends/storage/ceph/rbd_attachments.hpp"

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
  return view == whole_image ? "" : view;
}
// The record of a blocklisted client moves here, so that its member unmaps the device when it returns.
std::string fenced_key(const std::string& holder, const std::string& client) {
  return "fenced/" + holder + '/' + client;
}
std::string view_image(const std::string& view) { return "troupe_view_" + view; }

} // namespace

std::string rbd_attachments::record::text() const {
  return dump_json(nlohmann::json{{"holder", holder}, {"image", image}, {"client", client}});
}

rbd_attachments::record rbd_attachments::record::parse(const std::string& text) {
  auto in = try_parse_json(text);
  return in.is_object() ? record{in.value("holder", ""), in.value("image", ""), in.value("client", "")} : record{};
}

std::mutex& rbd_attachments::lock_of(const std::string& key) {
  return locks_[std::hash<std::string>{}(key) % locks_.size()];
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
  own_[key] = {now, device.has_value()};
  if (!device) return fail(fault::backend_failed, device.error().message);
  return attached_part{handle, node, std::move(*device), view_in(key)};
}

// Both writes need the part to be this member's, so a takeover either sees the client or makes the second one fail.
outcome<attached_part> rbd_attachments::map(const std::string& handle, const std::string& key, record now,
                                            const std::string& before) {
  {
    std::lock_guard lock{mutex_};
    own_[key] = {now};
  }
  auto unmapped = now.text();
  TRY(catalog_->set_while_holding(handle, {{key, unmapped}}, {{key, before}}));
  auto lock = TRY(lock_for_change(place_));
  auto mapping = TRY(mapper_.map(*calls_, now.image, lock.get()));
  now.client = mapping.client;
  auto recorded = catalog_->set_while_holding(handle, {{key, now.text()}}, {{key, unmapped}});
  if (recorded) return open_device(handle, key, now, mapping.node);
  static_cast<void>(mapper_.unmap(mapping)); // else `tidy` does it
  return tl::unexpected{recorded.error()};
}

outcome<attached_part> rbd_attachments::attach_image(const std::string& handle, const std::string& id) {
  auto key = map_key(handle);
  std::lock_guard one_at_a_time{lock_of(key)};
  // In this order: the record of a member that has taken the part over must not get it blocklisted.
  auto text = TRY(calls_->value_of(key));
  if (!TRY(catalog_->holds(handle))) return taken_over();
  auto was = record::parse(text);
  for (auto& each : mapper_.mappings(calls_->site(), id)) {
    if (was.holder == calls_->holder() && each.client == was.client) return open_device(handle, key, was, each.node);
    static_cast<void>(mapper_.unmap(each)); // it is blocklisted, or nothing was ever written through it
  }
  if (!text.empty()) TRY(end(key, text));
  return map(handle, key, {calls_->holder(), id}, "");
}

outcome<attached_part> rbd_attachments::attach_view(const std::string& handle, const image_maker& make) {
  auto view = make_uuid_v4();
  auto key = map_key(handle, view);
  std::lock_guard one_at_a_time{lock_of(key)};
  record now{calls_->holder()};
  {
    std::lock_guard lock{mutex_};
    own_[key] = {now};
  }
  auto before = now.text();
  TRY(calls_->set({{key, before}}));
  now.image = TRY(make(view_image(view)));
  return map(handle, key, now, before);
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
  if (auto view = view_in(key); !view.empty())
    TRY(unless_missing(calls_->change("remove", {{"name", view_image(view)}}, "Cannot remove the view of a snapshot")));
  config_map change{{key, ""}};
  if (!is_own && !was.client.empty()) change.emplace(fenced_key(was.holder, was.client), text);
  auto erased = calls_->set(change, {{key, text}});
  if (erased || erased.error().code != fault::precondition) return erased;
  auto now = TRY(calls_->value_of(key)); // its member has ended it too, or another member has the part by now
  return now.empty() || is_own ? outcome<void>{} : erased;
}

// Needs the key's lock. After a takeover the record is gone or another member's, and only the device is left.
// This blocklists no client, because a copy of this server may be running on another host. The record of such a
// client stays until the image is attached or removed.
outcome<void> rbd_attachments::end_own(const std::string& key) {
  std::unique_lock lock{mutex_};
  auto at = own_.find(key);
  if (at == own_.end() || at->second.is_used) return {};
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
  auto key = map_key(part.handle, part.view);
  part.device.reset();
  std::lock_guard one_at_a_time{lock_of(key)};
  if (std::lock_guard lock{mutex_}; own_.contains(key)) own_[key].is_used = false;
  static_cast<void>(end_own(key)); // `tidy` tries again
}

outcome<void> rbd_attachments::fence_others(const std::string& handle) {
  auto key = map_key(handle);
  std::lock_guard one_at_a_time{lock_of(key)};
  auto text = TRY(calls_->value_of(key));
  if (text.empty() || record::parse(text).holder == calls_->holder() || !TRY(catalog_->holds(handle))) return {};
  return end(key, text);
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
      if (!each.is_used) unused.push_back(key);
  }
  for (auto& key : unused) {
    std::lock_guard one_at_a_time{lock_of(key)};
    static_cast<void>(end_own(key)); // an instance may have it open
  }
}

bool rbd_attachments::needs_tidying() const {
  std::lock_guard lock{mutex_};
  return std::ranges::any_of(own_, [](auto& each) { return !each.second.is_used; });
}

} // namespace troupe

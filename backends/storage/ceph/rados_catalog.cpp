#include "backends/storage/ceph/rados_catalog.hpp"

#include "backends/storage/managed/catalog_index.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

std::string place_in(const std::string& holder, const volume_id& id) { return holder + '/' + id.kind + '/' + id.name; }
std::string entry_key(const std::string& holder, const volume_id& id) { return "volume/" + place_in(holder, id); }
std::string references_of(const std::string& handle) { return "ref/" + handle + '/'; }

volume_id volume_after(std::string_view prefix, std::string_view key) {
  key.remove_prefix(prefix.size());
  return {std::string{key.substr(0, key.find('/'))}, std::string{key.substr(key.find('/') + 1)}};
}

outcome<volume_entry> entry_in(const std::string& key, const std::string& text) {
  if (auto entry = parse_entry(text)) return *entry;
  return fail(fault::corrupt, "The catalog entry " + key + " cannot be read");
}

// Copies share snapshots, and may come to have different members. So each use of a part has a key of its own.
void set_references(config_map& keys, const std::string& holder, const std::string& text, const char* value) {
  if (auto entry = parse_entry(text))
    for (auto& handle : entry->parts()) keys[references_of(handle) + holder + '/' + entry->key] = value;
}

class rados_labels final : public label_store {
public:
  explicit rados_labels(std::shared_ptr<ceph_calls> calls) : calls_{std::move(calls)} {}

  outcome<void> write(const volume_id& volume, const std::string& text) const override {
    return calls_->set({{key_of(volume), text}}, {}, labels_object);
  }
  std::optional<std::string> read(const volume_id& volume) const override {
    auto text = calls_->value_of(key_of(volume), labels_object).value_or("");
    return text.empty() ? std::nullopt : std::optional{text};
  }
  void remove(const volume_id& volume) const override { static_cast<void>(write(volume, "")); }
  void rename(const volume_id& from, const volume_id& to) const override { move(key_of(from), key_of(to)); }
  std::vector<volume_id> list() const override {
    auto prefix = calls_->holder() + '/';
    std::vector<volume_id> out;
    for (auto& [key, text] : calls_->scan(prefix, labels_object).value_or(config_map{}))
      out.push_back(volume_after(prefix, key));
    return out;
  }

  void move(const std::string& from, const std::string& to) const {
    if (auto text = calls_->value_of(from, labels_object).value_or(""); !text.empty())
      static_cast<void>(calls_->set({{from, ""}, {to, text}}, {}, labels_object));
  }

private:
  std::string key_of(const volume_id& volume) const { return place_in(calls_->holder(), volume); }

  const std::shared_ptr<ceph_calls> calls_;
};

struct volume_copies {
  std::string own;          // the text of this member's entry
  std::string holder, text; // of the first other member that has one
};

outcome<volume_copies> find_copies(ceph_calls& calls, const std::vector<std::string>& holders, const volume_id& id) {
  auto self = calls.holder();
  std::vector keys{entry_key(self, id)};
  for (auto& holder : holders) keys.push_back(entry_key(holder, id));
  auto found = TRY(calls.values_of(keys));
  for (auto& holder : holders)
    if (holder != self && found.contains(entry_key(holder, id)))
      return volume_copies{found[keys.front()], holder, found[entry_key(holder, id)]};
  return volume_copies{found[keys.front()], {}, {}};
}

} // namespace

volume_labels rados_catalog::labels() const { return volume_labels{std::make_shared<rados_labels>(calls_)}; }

outcome<std::vector<std::pair<volume_id, volume_entry>>> rados_catalog::read() {
  auto prefix = "volume/" + calls_->holder() + '/';
  known_ = TRY(calls_->scan(prefix));
  std::vector<std::pair<volume_id, volume_entry>> out;
  out.reserve(known_.size());
  for (auto& [key, text] : known_) out.emplace_back(volume_after(prefix, key), TRY(entry_in(key, text)));
  return out;
}

outcome<std::optional<volume_entry>> rados_catalog::read_one(const volume_id& id) {
  auto key = entry_key(calls_->holder(), id);
  auto text = TRY(calls_->value_of(key));
  known_.erase(key);
  if (text.empty()) return std::nullopt;
  return TRY(entry_in(key, known_[key] = text));
}

outcome<void> rados_catalog::replace(const config_map& texts) {
  auto holder = calls_->holder();
  config_map keys = texts, expected;
  for (auto& [key, text] : texts) set_references(keys, holder, expected[key] = get(known_, key), "");
  for (auto& [key, text] : texts) set_references(keys, holder, text, "1");
  TRY(calls_->set(keys, expected));
  for (auto& [key, text] : texts) text.empty() ? void(known_.erase(key)) : void(known_[key] = text);
  return {};
}

outcome<void> rados_catalog::write(const volume_id& id, const volume_entry& entry) {
  return replace({{entry_key(calls_->holder(), id), entry_text(entry)}});
}

outcome<void> rados_catalog::move(const volume_id& from, const volume_id& to) {
  auto source = entry_key(calls_->holder(), from);
  return replace({{source, ""}, {entry_key(calls_->holder(), to), std::string{get(known_, source)}}});
}

outcome<void> rados_catalog::remove(const volume_id& id) { return replace({{entry_key(calls_->holder(), id), ""}}); }

// Of two members that do this at once, at least one finds no reference left.
outcome<bool> rados_catalog::drop_reference(const volume_entry& entry, const std::string& handle) {
  TRY(calls_->set({{references_of(handle) + calls_->holder() + '/' + entry.key, ""}}));
  return TRY(calls_->scan(references_of(handle))).empty();
}

outcome<bool> rados_catalog::holds(const std::string& handle, const std::string& holder) const {
  return !TRY(calls_->scan(references_of(handle) + holder + '/')).empty();
}

// Any reference will do, but each may go meanwhile: a new volume shares its parts with its entry in the trash.
outcome<void> rados_catalog::set_while_holding(const std::string& handle, const config_map& keys,
                                               const config_map& expected) const {
  for (auto all = TRY(calls_->scan(references_of(handle) + calls_->holder() + '/')); auto& reference : all) {
    auto conditions = expected;
    conditions.insert(reference);
    if (auto done = calls_->set(keys, conditions); done || done.error().code != fault::precondition) return done;
  }
  return taken_over();
}

outcome<void> rados_catalog::check_takeover(const std::vector<std::string>& holders, const volume_id& id) const {
  auto found = TRY(find_copies(*calls_, holders, id));
  auto words = "The storage volume " + id.kind + '/' + id.name;
  if (found.own.empty() && found.text.empty())
    return fail(fault::not_found, words + " is not in the OSD pool " + calls_->site().pool +
                                      "; all members must use the same Ceph cluster");
  if (!found.own.empty() && !found.text.empty()) return fail(fault::already_exists, words + " already exists");
  return {};
}

outcome<std::optional<volume_entry>> rados_catalog::take_over(const std::vector<std::string>& holders,
                                                              const volume_id& id) const {
  auto self = calls_->holder();
  for (;;) {
    auto [own, holder, text] = TRY(find_copies(*calls_, holders, id));
    auto ours = entry_key(self, id), theirs = entry_key(holder, id);
    if (!own.empty()) return TRY(entry_in(ours, own));
    if (text.empty()) return std::nullopt;
    config_map keys{{theirs, ""}, {ours, text}};
    set_references(keys, holder, text, "");
    set_references(keys, self, text, "1");
    auto moved = calls_->set(keys, {{theirs, text}, {ours, ""}});
    if (moved) rados_labels{calls_}.move(place_in(holder, id), place_in(self, id));
    if (!moved && moved.error().code != fault::precondition) return tl::unexpected{moved.error()};
  }
}

outcome<volume_entry> rados_catalog::entry_at(const std::vector<std::string>& holders, const volume_id& id) const {
  auto [own, holder, text] = TRY(find_copies(*calls_, holders, id));
  if (own.empty() && text.empty())
    return fail(fault::not_found, "The storage volume " + id.name + " is not in the OSD pool " + calls_->site().pool);
  return entry_in(entry_key(holder, id), text.empty() ? own : text);
}

outcome<std::optional<volume_id>> rados_catalog::take_twin(const std::string& holder, const std::string& keeper,
                                                           const volume_id& id) const {
  auto self = calls_->holder(), theirs = entry_key(holder, id), kept = entry_key(keeper, id);
  auto found = TRY(calls_->values_of({theirs, kept}));
  auto twin = parse_entry(found[theirs]), other = parse_entry(found[kept]);
  if (holder == keeper || !twin || !other || twin->disk.empty() || twin->disk != other->disk) return std::nullopt;
  volume_id hidden{hidden_kind, twin->key};
  config_map keys{{theirs, ""}, {entry_key(self, hidden), found[theirs]}};
  set_references(keys, holder, found[theirs], "");
  set_references(keys, self, found[theirs], "1");
  TRY(calls_->set({{place_in(holder, id), ""}}, {}, labels_object));
  TRY(calls_->set(keys, found));
  return hidden;
}

} // namespace troupe

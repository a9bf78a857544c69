#include "backends/storage/managed/catalog_index.hpp"

#include "backends/storage/pool_layout.hpp"
#include "backends/storage/volume_labels.hpp"
#include "messages/try.hpp"

#include <algorithm>

namespace troupe {
namespace {

std::string words_for(const volume_id& id) { return "The storage volume " + id.kind + '/' + id.name; }

tl::unexpected<error> name_is_taken(const volume_id& id) {
  return fail(fault::already_exists, words_for(id) + " already exists");
}

tl::unexpected<error> is_missing(const volume_id& id) {
  return fail(fault::not_found, words_for(id) + " does not exist");
}

bool is_made_by(const volume_entry& entry, const std::string& maker) {
  return maker.empty() || maker == entry.maker || (maker == nobody && entry.maker.empty());
}

} // namespace

held_volume catalog_index::hold(const volume_ptr& volume) {
  if (!volume) return nullptr;
  ++volume->holders;
  return {volume.get(), [volume](managed_volume*) { --volume->holders; }};
}

catalog_index::volume_ptr catalog_index::lookup(const volume_id& id) const {
  auto at = volumes_.find(key_of(id));
  return at == volumes_.end() ? nullptr : at->second;
}

void catalog_index::count_parts(const volume_entry& entry, int by) {
  for (auto& handle : entry.parts())
    if ((references_[handle] += by) == 0) references_.erase(handle);
}

held_volume catalog_index::insert(const volume_id& id, volume_entry entry) {
  std::lock_guard lock{mutex_};
  auto volume = std::make_shared<managed_volume>();
  count_parts(entry, 1);
  volume->id = {id.kind, id.name};
  volume->is_visible = !entry.is_pending;
  volume->entry = std::move(entry);
  if (id.kind != hidden_kind) misnamed_.insert(key_of(id));
  has_work_ = true;
  return hold(volumes_[key_of(id)] = volume);
}

outcome<void> catalog_index::move(const volume_ptr& volume, const volume_id& to) {
  TRY(catalog_->move(volume->id, to));
  std::lock_guard lock{mutex_};
  auto node = volumes_.extract(key_of(volume->id));
  volume->id = {to.kind, to.name};
  volumes_[key_of(to)] = std::move(node.mapped());
  if (to.kind != hidden_kind) misnamed_.insert(key_of(to));
  has_work_ = true;
  return {};
}

void catalog_index::set_entry(const volume_ptr& volume, volume_entry entry) {
  std::lock_guard lock{mutex_};
  count_parts(entry, 1);
  count_parts(std::exchange(volume->entry, std::move(entry)), -1);
  misnamed_.insert(key_of(volume->id));
  has_work_ = true;
}

void catalog_index::drop(const volume_ptr& volume) {
  std::lock_guard lock{mutex_};
  count_parts(volume->entry, -1);
  volumes_.erase(key_of(volume->id));
}

// The catalog differs from memory after a takeover, and after a change that timed out but was made.
void catalog_index::adopt(const volume_id& id, std::optional<volume_entry> stored) {
  auto known = lookup(id);
  if (known && stored && known->entry.key == stored->key) {
    stored->is_pending = known->entry.is_pending;
    if (entry_text(*stored) != entry_text(known->entry)) set_entry(known, std::move(*stored));
    return;
  }
  if (known) drop(known);
  if (!stored) return;
  bool was_abandoned = stored->is_pending && id.kind != hidden_kind;
  auto volume = insert(id, std::move(*stored));
  if (was_abandoned) static_cast<void>(move(volume, {hidden_kind, volume->entry.key})); // else it stays invisible
}

outcome<void> catalog_index::catch_up() {
  if (!catalog_->is_shared()) return {};
  std::lock_guard one_writer{writing_};
  std::map<key, std::optional<volume_entry>> all;
  for (auto& [name, volume] : volumes_) all[name];
  for (auto entries = TRY(catalog_->read()); auto& [id, entry] : entries) all[key_of(id)] = std::move(entry);
  for (auto& [name, stored] : all) adopt({name.first, name.second}, std::move(stored));
  return {};
}

outcome<void> catalog_index::catch_up(const volume_id& id) {
  if (!catalog_->is_shared()) return {};
  std::lock_guard one_writer{writing_};
  adopt(id, TRY(catalog_->read_one(id)));
  return {};
}

outcome<void> catalog_index::load(const std::function<bool(const std::string&)>& exist) {
  std::unique_lock one_writer{writing_};
  if (is_loaded_) {
    one_writer.unlock();
    return catch_up();
  }
  auto entries = TRY(catalog_->read());
  while (!volumes_.empty()) drop(volume_ptr{volumes_.begin()->second});
  for (auto& [id, entry] : entries) {
    bool was_pending = std::exchange(entry.is_pending, false);
    auto volume = insert(id, std::move(entry));
    if (!was_pending || id.kind == hidden_kind) continue;
    // A pool that cannot be written loads all the same, and gets here again next time.
    if (std::ranges::all_of(volume->entry.parts(), exist))
      static_cast<void>(catalog_->write(id, volume->entry));
    else if (!move(volume, {hidden_kind, volume->entry.key}))
      volume->is_visible = false;
  }
  is_loaded_ = true;
  return {};
}

void catalog_index::unload() { is_loaded_ = false; }

outcome<void> catalog_index::require_loaded() const {
  if (is_loaded_ && !catalog_->pool_uuid().empty()) return {};
  return fail(fault::wrong_state, "The storage pool " + pool_ + " is unavailable");
}

outcome<std::vector<volume_id>> catalog_index::list() {
  TRY(require_loaded());
  TRY(catch_up());
  std::lock_guard lock{mutex_};
  std::vector<volume_id> out;
  for (auto& [name, volume] : volumes_)
    if (volume->is_visible && volume->id.kind != hidden_kind) out.push_back(volume->id);
  return out;
}

outcome<held_volume> catalog_index::find(const volume_id& id) {
  TRY(check_volume_id(id));
  TRY(require_loaded());
  TRY(catch_up(id));
  return peek(id);
}

held_volume catalog_index::peek(const volume_id& id) const {
  std::lock_guard lock{mutex_};
  auto volume = is_loaded_ ? lookup(id) : nullptr;
  return volume && volume->is_visible ? hold(volume) : nullptr;
}

outcome<held_volume> catalog_index::require(const volume_id& id) {
  auto volume = TRY(find(id));
  if (!volume) return is_missing(id);
  return volume;
}

outcome<bool> catalog_index::is_made(const volume_id& id) {
  auto volume = TRY(find(id));
  if (volume && !is_made_by(entry_of(volume), id.maker)) return name_is_taken(id);
  return volume != nullptr;
}

volume_entry catalog_index::entry_of(const held_volume& volume) const {
  std::lock_guard lock{mutex_};
  return volume->entry;
}

volume_id catalog_index::id_of(const held_volume& volume) const {
  std::lock_guard lock{mutex_};
  return volume->id;
}

outcome<held_volume> catalog_index::add(const volume_id& id, volume_entry entry, bool sync) {
  TRY(require_loaded());
  std::unique_lock one_writer{writing_};
  if (lookup(id)) return name_is_taken(id);
  entry.maker = id.maker;
  TRY(catalog_->write(id, entry));
  auto volume = insert(id, std::move(entry));
  one_writer.unlock();
  auto synced = sync ? catalog_->sync(id.kind) : outcome<void>{};
  if (synced) return volume;
  static_cast<void>(hide(volume));
  return tl::unexpected{synced.error()};
}

outcome<held_volume> catalog_index::add_hidden(volume_entry entry) {
  volume_id id{hidden_kind, entry.key};
  return add(id, std::move(entry));
}

// Not synced: a pending entry whose parts exist is valid.
outcome<void> catalog_index::confirm(const held_volume& volume) {
  std::lock_guard one_writer{writing_};
  auto entry = volume->entry;
  entry.is_pending = false;
  TRY(catalog_->write(volume->id, entry));
  std::lock_guard lock{mutex_};
  volume->entry.is_pending = false;
  volume->is_visible = true;
  misnamed_.insert(key_of(volume->id));
  has_work_ = true;
  return {};
}

outcome<void> catalog_index::update(const held_volume& volume, const std::function<void(volume_entry&)>& change) {
  std::unique_lock one_writer{writing_};
  if (lookup(volume->id) != volume) return is_missing(volume->id);
  auto entry = volume->entry;
  change(entry);
  TRY(catalog_->write(volume->id, entry));
  set_entry(volume, std::move(entry));
  auto kind = volume->id.kind;
  one_writer.unlock();
  return catalog_->sync(kind);
}

outcome<void> catalog_index::rename(const volume_id& from, const volume_id& to) {
  TRY(check_volume_id(from));
  TRY(check_volume_id(to));
  TRY(require_loaded());
  if (from.kind != to.kind) return fail(fault::invalid, "A storage volume cannot change its kind");
  if (from.kind == "images") return fail(fault::unsupported, "An image volume cannot be renamed");
  for (auto& id : {from, to}) TRY(catch_up(id));
  std::unique_lock one_writer{writing_};
  auto source = lookup(from), target = lookup(to);
  if (source && source == target) return {};
  // A maker that renames its volume back has nothing to do if that is gone, or another's.
  if (!from.maker.empty() && (!source || !is_made_by(source->entry, from.maker))) return {};
  if (!source && target && is_made_by(target->entry, to.maker)) return {};
  if (!source || !source->is_visible) return is_missing(from);
  if (target) return name_is_taken(to);
  if (!to.maker.empty() && to.maker != source->entry.maker) {
    auto entry = source->entry;
    entry.maker = to.maker;
    TRY(catalog_->write(from, entry));
    set_entry(source, std::move(entry));
  }
  TRY(move(source, to));
  one_writer.unlock();
  catalog_->labels().rename(from, to);
  return catalog_->sync(to.kind);
}

outcome<void> catalog_index::hide(const held_volume& volume, const volume_id& as) {
  std::unique_lock one_writer{writing_};
  if (volume->id.kind == hidden_kind || lookup(volume->id) != volume) return {};
  if (!as.name.empty() && (volume->id != as || !is_made_by(volume->entry, as.maker))) return {};
  auto kind = volume->id.kind;
  TRY(move(volume, {hidden_kind, volume->entry.key}));
  one_writer.unlock();
  return catalog_->sync(kind);
}

void catalog_index::set_title(const held_volume& volume, part_name title) {
  std::lock_guard lock{mutex_};
  volume->title = std::move(title);
  misnamed_.insert(key_of(volume->id));
  has_work_ = true;
}

part_name catalog_index::title_of(const held_volume& volume) const {
  std::lock_guard lock{mutex_};
  return volume->title;
}

std::vector<std::pair<held_volume, part_name>> catalog_index::take_misnamed() {
  std::lock_guard lock{mutex_};
  has_work_ = false;
  std::vector<std::pair<held_volume, part_name>> out;
  for (auto& [kind, name] : std::exchange(misnamed_, {})) {
    auto volume = lookup({kind, name});
    if (!volume || kind == hidden_kind || !volume->is_visible || volume->entry.has_foreign_name) continue;
    auto wanted = is_snapshot_volume(volume->id) ? volume->title : part_name{kind == "disks" ? "custom" : kind, name};
    wanted.is_iso = volume->entry.is_iso;
    if (!wanted.name.empty()) out.emplace_back(hold(volume), std::move(wanted));
  }
  std::stable_partition(out.begin(), out.end(), [](auto& each) { return each.second.snapshot.empty(); });
  return out;
}

void catalog_index::postpone_name(const held_volume& volume) {
  std::lock_guard lock{mutex_};
  misnamed_.insert(key_of(volume->id));
}

std::vector<std::shared_ptr<managed_volume>> catalog_index::trash() const {
  std::lock_guard lock{mutex_};
  std::vector<volume_ptr> out;
  for (auto at = volumes_.lower_bound({hidden_kind, ""}); at != volumes_.end() && at->first.first == hidden_kind; ++at)
    if (at->second->holders == 0)
      out.push_back(at->second);
    else
      has_work_ = true;
  return out;
}

int catalog_index::references_to(const std::string& handle) const {
  std::lock_guard lock{mutex_};
  auto at = references_.find(handle);
  return at == references_.end() ? 0 : at->second;
}

outcome<bool> catalog_index::give_up_part(const volume_entry& entry, const std::string& handle) {
  return catalog_->is_shared() ? catalog_->drop_reference(entry, handle) : references_to(handle) <= 1;
}

outcome<void> catalog_index::forget(const std::shared_ptr<managed_volume>& volume) {
  std::lock_guard one_writer{writing_};
  if (lookup(volume->id) != volume) return {};
  TRY(catalog_->remove(volume->id));
  drop(volume);
  return {};
}

bool catalog_index::has_work() const {
  std::lock_guard lock{mutex_};
  return has_work_;
}

std::vector<held_volume> catalog_index::all() const {
  std::lock_guard lock{mutex_};
  std::vector<held_volume> out;
  out.reserve(volumes_.size());
  for (auto& [name, volume] : volumes_) out.push_back(hold(volume));
  return out;
}

} // namespace troupe

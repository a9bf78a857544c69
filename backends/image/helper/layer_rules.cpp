#include "backends/image/helper/layer_rules.hpp"

#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <climits>
#include <deque>

namespace troupe::unpack {
namespace {

constexpr std::string_view whiteout_prefix = ".wh.", opaque_whiteout = ".wh..wh..opq", layers_root = "rootfs";
constexpr int followed_links_max = 40;

tl::unexpected<error> bad_layer(const char* what, std::string_view path) {
  return fail(fault::invalid,
              std::string{"A layer of the image has "} + what + ", \"" + std::string{path.substr(0, 200)} + '"');
}

} // namespace

// The last name is not followed.
outcome<std::string> layer_rules::resolve(std::string_view archived) const {
  const auto normal = TRY(names_.normalise(archive_form::rootfs, archived));
  auto names = split(normal, '/');
  std::deque<std::string_view> rest{names.begin() + 1, names.end()};
  std::string path;
  for (int links = 0; !rest.empty();) {
    const auto name = rest.front();
    rest.pop_front();
    if (name == ".." && !path.empty()) path.resize(path.rfind('/'));
    if (name == ".." || name == ".") continue;
    auto found = tree_.find(std::string{layers_root} + path.append("/").append(name));
    if (rest.empty() || found == tree_.end() || found->second.kind != entry_kind::symlink) continue;
    if (++links > followed_links_max) return bad_layer("a path through a loop of symbolic links", archived);
    auto target = split_nonempty(found->second.link, '/');
    rest.insert(rest.begin(), target.begin(), target.end());
    path.resize(found->second.link.starts_with('/') ? 0 : path.rfind('/'));
  }
  return names_.normalise(archive_form::rootfs, path + '/');
}

outcome<void> layer_rules::add_parents(const std::string& path) {
  for (auto end = path.find('/'); end != path.npos; end = path.find('/', end + 1)) {
    auto [parent, is_new] = tree_.try_emplace(path.substr(0, end), node{entry_kind::directory, layer_});
    if (parent->second.kind != entry_kind::directory) return bad_layer("an entry below a file", path);
    parent->second.layer = layer_;
    if (is_new) TRY(names_.count({entry_kind::directory}));
  }
  return {};
}

// The paths below a directory are adjacent, and each comes after its parent.
outcome<void> layer_rules::remove_below(const std::string& directory, unsigned kept_from) {
  const auto prefix = directory + '/';
  for (auto at = tree_.lower_bound(directory + static_cast<char>('/' + 1)); (--at)->first.starts_with(prefix);) {
    if (at->second.layer >= kept_from) continue;
    TRY(sink_.remove(at->first, at->second.kind));
    at = tree_.erase(at);
  }
  return {};
}

outcome<void> layer_rules::remove(const std::string& path, unsigned kept_from) {
  auto found = tree_.find(path);
  if (found == tree_.end()) return {};
  TRY(remove_below(path, kept_from));
  if (found->second.layer >= kept_from) return {};
  return sink_.remove(path, tree_.extract(found).mapped().kind);
}

// A whiteout hides only what lower layers have, wherever it is in its own.
outcome<void> layer_rules::apply_whiteout(const std::string& directory, const std::string& name) {
  if (name == opaque_whiteout) return remove_below(directory, layer_);
  auto hidden = name.substr(whiteout_prefix.size());
  if (hidden.empty() || hidden == "." || hidden == "..") return bad_layer("an invalid whiteout", name);
  return remove(directory + '/' + hidden, layer_);
}

outcome<std::optional<entry_judge::verdict>> layer_rules::place(std::string path, const archive_entry_facts& entry) {
  node added{entry.kind, layer_, std::string{entry.link}};
  placement at{std::move(path), added.link};
  if (entry.kind == entry_kind::symlink && (at.link.empty() || at.link.size() >= PATH_MAX))
    return bad_layer("a broken symbolic link", entry.path);
  if (entry.kind == entry_kind::hardlink) {
    at.link = TRY(resolve(entry.link));
    auto target = tree_.find(at.link);
    if (target == tree_.end() || target->second.kind == entry_kind::directory || at.link.starts_with(at.path + '/'))
      return bad_layer("a hard link to something that is not an earlier file", entry.path);
    if (at.link == at.path) return std::nullopt;
    added = {target->second.kind, layer_, target->second.link};
  }
  TRY(add_parents(at.path));
  auto former = tree_.find(at.path);
  if (former != tree_.end() && (former->second.kind != entry_kind::directory || added.kind != entry_kind::directory))
    TRY(remove(at.path, UINT_MAX));
  tree_.insert_or_assign(at.path, std::move(added));
  return verdict{std::move(at), &sink_};
}

outcome<std::optional<entry_judge::verdict>> layer_rules::judge(const archive_entry_facts& entry) {
  TRY(names_.count(entry));
  auto path = TRY(resolve(entry.path));
  if (path == layers_root && entry.kind != entry_kind::directory)
    return bad_layer("a root that is not a directory", entry.path);
  const auto slash = path.rfind('/');
  if (auto name = path.substr(slash + 1); name.starts_with(whiteout_prefix))
    TRY(apply_whiteout(path.substr(0, slash), name));
  else if (entry.kind != entry_kind::device && entry.kind != entry_kind::whiteout && entry.kind != entry_kind::skipped)
    return place(std::move(path), entry);
  else
    TRY(remove(path, UINT_MAX));
  if (entry.kind == entry_kind::device && !path.starts_with("rootfs/dev/")) skipped_devices_.add(path);
  return std::nullopt;
}

} // namespace troupe::unpack

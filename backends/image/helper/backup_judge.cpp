#include "backends/image/helper/backup_judge.hpp"

#include "backends/image/backup_limits.hpp"
#include "backends/storage/boot_files.hpp"
#include "backends/storage/tpm_state.hpp"

#include <algorithm>

namespace troupe::unpack {
namespace {

constexpr std::string_view index_path = "backup/index.yaml", description = "backup.yaml", noun = "backup";
constexpr std::string_view disk_suffix = ".img";
constexpr std::string_view stored_variables = "qemu.nvram", variables = "nvram"; // as LXD calls them, and as we do
// The saved state of a VM. LXD's own, "state", is of another virtual hardware and is left out.
constexpr std::string_view stored_state = "troupe.state", saved_state = "state";
constexpr uint64_t variables_max = 4 << 20, tpm_state_max = 4 << 20; // bytes

// They also bound what is skipped. An export limits each tree alone, so all trees must fit.
unpack_limits whole_limits(uint64_t trees = 0, const unpack_limits& of_each = {}) {
  return {.bytes_max = (uint64_t{1} << 40) + trees * of_each.bytes_max,
          .entries_max = 20'000'000 + trees * of_each.entries_max,
          .path_max = 4096,
          .depth_max = 204};
}

/// "tpm.DEVICE" if the path is the state of a TPM, else empty.
std::string_view tpm_directory_of(std::string_view path) {
  auto slash = path.find('/');
  bool is_state = path.starts_with(tpm_prefix) && slash != path.npos && path.substr(slash + 1) == tpm_state_file;
  return is_state ? path.substr(0, slash) : std::string_view{};
}

bool is_below(std::string_view path, std::string_view directory) {
  return path.starts_with(directory) && (path.size() == directory.size() || path[directory.size()] == '/');
}

std::string_view below(std::string_view path, std::string_view directory) {
  return path.substr(std::min(directory.size() + 1, path.size()));
}

// What leads to the trees.
bool is_way(std::string_view path) {
  return path == "backup" || path == "backup/snapshots" || path == "backup/virtual-machine-snapshots" ||
         path == "backup/volume-snapshots";
}

// Where trees and disks lie, of whatever kind.
bool is_place(std::string_view path) {
  constexpr std::string_view places[] = {"backup/container",
                                         "backup/snapshots",
                                         "backup/virtual-machine",
                                         "backup/virtual-machine.img",
                                         "backup/virtual-machine-snapshots",
                                         "backup/volume",
                                         "backup/volume.img",
                                         "backup/volume-snapshots"};
  return std::any_of(std::begin(places), std::end(places), [&](auto place) { return is_below(path, place); });
}

tl::unexpected<error> no_directory(std::string_view path) {
  return fail(fault::invalid, "The backup has a \"" + std::string{path} + "\" that is not a directory");
}

} // namespace

backup_judge::backup_judge() : whole_{whole_limits(), noun}, text_{std::string{index_path}}, wanted_{index_path} {}

backup_judge::backup_judge(const backup_layout& layout, std::vector<std::string> names,
                           const std::vector<tree_sink*>& sinks, unpack_limits of_each)
    : layout_{&layout}, whole_{whole_limits(names.size(), of_each), noun}, text_{"backup/" + names.front() +
                                                                                 "/backup.yaml"},
      wanted_{layout.is_instance ? "backup/" + names.front() + "/backup.yaml" : ""} {
  for (size_t i = 0; i < names.size(); ++i)
    trees_.push_back({names[i] == whole_archive ? "" : "backup/" + names[i], sinks[i], unpack_rules{of_each, noun}});
}

backup_judge::tree* backup_judge::tree_of(std::string_view path) {
  for (auto& each : trees_)
    if (is_below(path, each.path)) return &each;
  return nullptr;
}

backup_judge::tree* backup_judge::tree_with_disk(std::string_view path) {
  if (!layout_->has_disk || !path.ends_with(disk_suffix)) return nullptr;
  path.remove_suffix(disk_suffix.size());
  auto at = std::find_if(trees_.begin(), trees_.end(), [&](auto& each) { return each.path == path; });
  return at == trees_.end() ? nullptr : &*at;
}

outcome<std::optional<entry_judge::verdict>> backup_judge::judge(const archive_entry_facts& entry) {
  if (auto ok = whole_.count(entry); !ok) return tl::unexpected{ok.error()};
  auto path = whole_.normalise(archive_form::unified, entry.path);
  if (!path) return tl::unexpected{path.error()};
  if (layout_ != nullptr && trees_.front().path.empty()) return into_volume(trees_.front(), *path, entry);
  if (*path == index_path || (*path == wanted_ && !wanted_.empty())) return take_text(std::move(*path), entry);
  if (!layout_) return std::nullopt;
  if (is_way(*path))
    return entry.kind == entry_kind::directory ? outcome<std::optional<verdict>>{} : no_directory(*path);
  // A snapshot may be called like the disk of another one: that is a directory.
  if (auto* to = tree_with_disk(*path); to && entry.kind != entry_kind::directory) return take_disk(*to, entry);
  if (auto* to = tree_of(*path)) {
    auto rest = below(*path, to->path);
    return layout_->is_instance ? into(*to, rest, entry) : into_volume(*to, rest, entry);
  }
  if (is_place(*path))
    return fail(fault::invalid, "The backup contains \"" + path->substr(0, 200) + "\", which its index does not list");
  return std::nullopt;
}

outcome<std::optional<entry_judge::verdict>> backup_judge::take_disk(tree& to, archive_entry_facts entry) {
  if (std::exchange(to.has_disk, true)) return fail(fault::invalid, "The backup has a disk twice");
  entry.path = "rootfs.img";
  auto where = to.rules.admit(archive_form::unified, entry);
  if (!where) return tl::unexpected{where.error()};
  return verdict{std::move(**where), to.sink};
}

outcome<std::optional<entry_judge::verdict>> backup_judge::take_text(std::string path,
                                                                     const archive_entry_facts& entry) {
  auto& seen = path == wanted_ ? text_seen_ : index_seen_;
  if (entry.kind != entry_kind::file) return fail(fault::invalid, "\"" + path + "\" is not a regular file");
  if (entry.size > backup_yaml_bytes_max) return fail(fault::too_large, "\"" + path + "\" is larger than 64 MiB");
  if (std::exchange(seen, true)) return fail(fault::invalid, "The backup has more than one \"" + path + "\"");
  if (path != wanted_) return std::nullopt;
  return verdict{{std::move(path), {}, false}, &text_};
}

outcome<std::optional<placement>> backup_judge::place(tree& to, archive_form form, std::string_view rest,
                                                      archive_entry_facts entry) const {
  std::string link;
  if (entry.kind == entry_kind::hardlink && !to.path.empty()) {
    auto target = whole_.normalise(archive_form::unified, entry.link);
    if (!target) return tl::unexpected{target.error()};
    if (!is_below(*target, to.path))
      return fail(fault::invalid, "The backup has a hard link that points outside of its tree");
    link = std::string{below(*target, to.path)};
    entry.link = link;
  }
  entry.path = rest;
  return to.rules.admit(form, entry);
}

// All the guest's own, its root's owner and mode as well.
outcome<std::optional<entry_judge::verdict>> backup_judge::into_volume(tree& to, std::string_view rest,
                                                                       const archive_entry_facts& entry) {
  if (layout_->has_disk) return std::nullopt;
  if (rest.empty() && entry.kind != entry_kind::directory) return no_directory(to.path);
  to.seen = true;
  if (rest.empty()) return verdict{{".", {}, false}, to.sink, true};
  auto where = place(to, archive_form::rootfs, rest, entry);
  if (!where) return tl::unexpected{where.error()};
  if (!*where) return std::nullopt;
  constexpr std::string_view root = "rootfs/"; // as the rules call it
  auto in_volume = std::move(**where);
  in_volume.path.erase(0, root.size());
  if (entry.kind == entry_kind::hardlink) in_volume.link.erase(0, root.size());
  return verdict{std::move(in_volume), to.sink, true};
}

outcome<std::optional<entry_judge::verdict>> backup_judge::into(tree& to, std::string_view rest,
                                                                const archive_entry_facts& entry) {
  if (rest.empty()) {
    if (entry.kind != entry_kind::directory) return no_directory(to.path);
    return std::nullopt;
  }
  if (rest == description) { // of a snapshot: the instance's says the same
    if (entry.kind != entry_kind::file) return fail(fault::invalid, "A backup.yaml is not a regular file");
    return std::nullopt;
  }
  if (layout_->has_disk && rest == stored_variables) { // a link of LXD's: the firmware begins anew
    if (entry.kind != entry_kind::file) return std::nullopt;
    if (entry.size > variables_max) return fail(fault::too_large, "The firmware's variables are larger than 4 MiB");
    return verdict{{std::string{variables}, {}, std::exchange(to.has_variables, true)}, to.sink};
  }
  if (auto tpm = tpm_directory_of(rest); !tpm.empty()) {
    if (entry.kind != entry_kind::file || entry.size > tpm_state_max)
      return fail(fault::invalid, "The state of a TPM must be a regular file of at most 4 MiB");
    if (auto fits = to.rules.count(entry); !fits) return tl::unexpected{fits.error()};
    return verdict{{std::string{tpm} + "/state/" + tpm_state_file, {}, false}, to.sink};
  }
  if (layout_->kind == backup_kind::machine && rest == stored_state) {
    if (entry.kind != entry_kind::file) return fail(fault::invalid, "The saved state of the VM is not a regular file");
    if (auto fits = to.rules.count(entry); !fits) return tl::unexpected{fits.error()};
    return verdict{{std::string{saved_state}, {}, std::exchange(to.has_state, true)}, to.sink};
  }
  if (layout_->has_disk && !is_below(rest, "templates") && rest != "metadata.yaml" && !is_boot_file(rest))
    return std::nullopt;
  auto where = place(to, archive_form::unified, rest, entry);
  if (!where) return tl::unexpected{where.error()};
  if (!layout_->has_disk && to.rules.virtual_machine())
    return fail(fault::invalid, "The backup of a container holds the disk of a virtual machine");
  if (!*where) return std::nullopt;
  return verdict{std::move(**where), to.sink};
}

outcome<void> backup_judge::finish() const {
  if (!layout_ && !text_seen_) return fail(fault::invalid, "The file is not a backup: it has no \"" + wanted_ + '"');
  for (auto& each : trees_) {
    bool whole = layout_->is_instance ? each.rules.finish(true, false).has_value() : each.seen || each.has_disk;
    if (whole) continue;
    auto missing = layout_->has_disk ? "has no disk" : layout_->is_instance ? "has no rootfs" : "is missing";
    return fail(fault::invalid, "The backup is incomplete: \"" + each.path + "\" " + missing);
  }
  return {};
}

} // namespace troupe::unpack

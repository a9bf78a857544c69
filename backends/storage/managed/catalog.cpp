#include "backends/storage/managed/catalog.hpp"

#include "backends/host/replace_file.hpp"
#include "backends/storage/pool_layout.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

#include <cerrno>
#include <climits>
#include <nlohmann/json.hpp>
#include <sys/stat.h>
#include <unistd.h>

namespace troupe {
namespace {

constexpr const char* catalog_kinds[] = {"containers", "virtual-machines", "snapshots", "images", "custom",
                                         "disks",      hidden_kind};

constexpr std::pair<const char*, std::string volume_entry::*> entry_texts[] = {
    {"key", &volume_entry::key},
    {"maker", &volume_entry::maker},
    {"files", &volume_entry::files},
    {"disk", &volume_entry::disk},
    {"file_system", &volume_entry::file_system},
    {"origin", &volume_entry::origin},
};
constexpr std::pair<const char*, bool volume_entry::*> entry_flags[] = {
    {"iso", &volume_entry::is_iso},
    {"frozen", &volume_entry::is_frozen},
    {"pending", &volume_entry::is_pending},
    {"needs_uuid", &volume_entry::needs_uuid},
    {"foreign_name", &volume_entry::has_foreign_name},
};

std::string link_text(const std::string& path) {
  char text[PATH_MAX];
  auto size = readlink(path.c_str(), text, sizeof text);
  return {text, size > 0 ? static_cast<size_t>(size) : 0};
}

} // namespace

std::string entry_text(const volume_entry& entry) {
  nlohmann::json out{{"size", entry.size}};
  for (auto& [name, field] : entry_texts)
    if (!(entry.*field).empty()) out[name] = entry.*field;
  for (auto& [name, field] : entry_flags)
    if (entry.*field) out[name] = true;
  if (!entry.others.empty()) out["others"] = entry.others;
  if (!entry.options.empty()) out["options"] = entry.options;
  if (entry.idmap) out["idmap"] = *entry.idmap;
  return dump_json(out, {.on_bad_utf8 = bad_utf8::replace});
}

std::optional<volume_entry> parse_entry(const std::string& text) try {
  auto in = parse_json(text);
  volume_entry out;
  for (auto& [name, field] : entry_texts) out.*field = in.value(name, "");
  for (auto& [name, field] : entry_flags) out.*field = in.value(name, false);
  out.size = in.value("size", uint64_t{0});
  out.others = in.value("others", std::vector<std::string>{});
  out.options = in.value("options", config_map{});
  if (in.contains("idmap")) out.idmap = in.value("idmap", "");
  return check_volume_id({"custom", out.key}) ? std::optional{out} : std::nullopt;
} catch (const nlohmann::json::exception&) {
  return std::nullopt;
}

std::vector<std::string> volume_entry::parts() const {
  std::vector<std::string> out{files, disk};
  out.insert(out.end(), others.begin(), others.end());
  std::erase(out, std::string{});
  return out;
}

outcome<void> link_catalog::create(std::string_view pool_uuid) {
  if (chmod(directory_.c_str(), 0700) != 0) return fail_errno(errno, "Cannot set the mode of " + directory_);
  TRY(open_own_folder(directory_ + "/labels"));
  for (auto* kind : catalog_kinds) TRY(open_own_folder(directory_ + '/' + kind));
  if (symlink(std::string{pool_uuid}.c_str(), (directory_ + "/uuid").c_str()) != 0 && errno != EEXIST)
    return fail_errno(errno, "Cannot write to " + directory_);
  return sync_folder(directory_);
}

std::string link_catalog::pool_uuid() const { return link_text(directory_ + "/uuid"); }

outcome<std::vector<std::pair<volume_id, volume_entry>>> link_catalog::read() {
  std::vector<std::pair<volume_id, volume_entry>> out;
  for (auto* kind : catalog_kinds) {
    auto names = TRY(read_names(directory_ + '/' + kind));
    for (auto& name : names) {
      if (name.starts_with('.')) continue;
      volume_id id{kind, name};
      auto entry = parse_entry(link_text(path_of(id)));
      if (!entry) return fail(fault::corrupt, "The catalog entry " + path_of(id) + " cannot be read");
      out.emplace_back(std::move(id), std::move(*entry));
    }
  }
  return out;
}

outcome<void> link_catalog::write(const volume_id& id, const volume_entry& entry) {
  auto fresh = path_of({id.kind, ".new"});
  auto text = entry_text(entry);
  int made = symlink(text.c_str(), fresh.c_str());
  if (made != 0 && errno == EEXIST && unlink(fresh.c_str()) == 0) made = symlink(text.c_str(), fresh.c_str());
  if (made == 0 && rename(fresh.c_str(), path_of(id).c_str()) == 0) return {};
  return fail(fault::backend_failed, fail_errno(errno, "Cannot write " + path_of(id)).value().message);
}

outcome<void> link_catalog::move(const volume_id& from, const volume_id& to) {
  if (rename(path_of(from).c_str(), path_of(to).c_str()) == 0) return {};
  return fail(fault::backend_failed, fail_errno(errno, "Cannot rename " + path_of(from)).value().message);
}

outcome<void> link_catalog::remove(const volume_id& id) {
  if (unlink(path_of(id).c_str()) == 0 || errno == ENOENT) return {};
  return fail_errno(errno, "Cannot remove " + path_of(id));
}

outcome<void> link_catalog::sync(const std::string& kind) { return sync_folder(directory_ + '/' + kind); }

} // namespace troupe

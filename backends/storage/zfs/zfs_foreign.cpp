// The snapshots, properties and permissions that an administrator or a program such as sanoid gives to our datasets.
#include "backends/storage/mounts.hpp"
#include "backends/storage/pool_layout.hpp"
#include "backends/storage/root_disk.hpp"
#include "backends/storage/tree.hpp"
#include "backends/storage/zfs/zfs_store.hpp"
#include "messages/config_key.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <sys/ioctl.h>
#include <sys/stat.h>

namespace troupe {
namespace {

// On a deleted dataset: the transaction of its last snapshot that may hold data.
constexpr const char* emptied_property = "troupe:emptied";

bool is_set_by_troupe(std::string_view property, const part_request& part) {
  return matches_key("troupe:* canmount mountpoint volmode volsize zoned keylocation", property) ||
         (part.bytes > 0 && has_word("quota refquota", property)) ||
         (is_true(get(part.options, "zfs.reserve_space")) && has_word("reservation refreservation", property)) ||
         (part.options.contains("zfs.blocksize") && property == "recordsize");
}

/// The arguments of `zfs allow` that repeat the dataset's own section of that command's output.
outcome<std::vector<std::vector<std::string>>> grants_in(std::string_view printed, const std::string& dataset) {
  static const config_map scopes{{"Permission sets:", "-s"},
                                 {"Create time permissions:", "-c"},
                                 {"Local permissions:", "-l"},
                                 {"Descendent permissions:", "-d"},
                                 {"Local+Descendent permissions:", "-ld"}};
  std::vector<std::vector<std::string>> out;
  if (!printed.starts_with("---- Permissions on " + dataset + ' ')) return out;
  printed = printed.substr(0, printed.find("\n----"));
  std::string scope;
  for (auto line : split_nonempty(printed.substr(std::min(printed.find('\n'), printed.size())), '\n')) {
    if (!line.starts_with('\t')) scope = get(scopes, line);
    if (scope.empty()) return fail(fault::backend_failed, "Unknown output of zfs allow: " + std::string{line});
    if (!line.starts_with('\t')) continue;
    auto words = split(trimmed(line), ' '); // user NAME send,hold. A user without a name is "(unknown: 4711)"
    auto& grant = out.emplace_back(1, scope);
    if (words.size() > 1) grant.push_back(scope == "-s" ? std::string{words[0]} : std::string{'-', words[0][0]});
    if (words.size() > 2)
      grant.push_back(words[1] == "(unknown:" ? std::string{trimmed(words[2], ")")}
                                              : joined(std::span{words}.subspan(1, words.size() - 2), " "));
    grant.emplace_back(words.back());
  }
  return out;
}

outcome<void> erase_files(const std::string& dataset, const std::string& mount_point) {
  if (mkdir(mount_point.c_str(), 0700) != 0 && errno != EEXIST)
    return fail_errno(errno, "Cannot create " + mount_point);
  TRY(mount_device(dataset, "zfs", mount_point, "nodev,nosuid,noexec"));
  auto erased = read_names(mount_point).and_then([&](const auto& names) -> outcome<void> {
    auto root = TRY(open_directory(mount_point));
    for (const auto& name : names)
      if (name != ".zfs") TRY(remove_tree(root.get(), name));
    return {};
  });
  TRY(end_file_system(mount_point));
  rmdir(mount_point.c_str());
  return erased;
}

outcome<void> erase_blocks(const std::string& node) {
  auto device = TRY(open_path(node, O_RDWR | O_EXCL));
  uint64_t range[] = {0, TRY(disk_size(device))};
  constexpr auto discard = _IO(0x12, 119); // BLKDISCARD
  return ioctl(device.get(), discard, range) == 0 ? outcome<void>{}
                                                  : fail_errno(errno, "Cannot discard the blocks of " + node);
}

} // namespace

// A value may have any character, so each is read by itself. One that is refused does not stop the others.
outcome<void> zfs_store::pass_on_settings(const part_request& part) {
  auto naming = lock_names();
  auto former = find_part(part.source);
  auto next = TRY(find_part(part.handle));
  if (!former || former->is_zoned || former->is_zvol != next.is_zvol || !TRY(calls_.exists(former->name))) return {};
  std::vector<std::string> problems;
  auto apply = [&](const char* verb, std::vector<std::string> words) {
    auto what = joined(words, " ");
    words.insert(words.begin(), {"zfs", verb});
    words.push_back(next.name);
    if (auto done = calls_.run(std::move(words)); !done) problems.push_back(what + " (" + done.error().message + ')');
  };
  auto names = TRY(calls_.run({"zfs", "get", "-H", "-s", "local,received", "-o", "property", "all", former->name}));
  for (auto line : split_nonempty(names, '\n')) {
    std::string name{line};
    if (is_set_by_troupe(name, part)) continue;
    auto value = TRY(calls_.run({"zfs", "get", "-H", "-p", "-o", "value", name, former->name}));
    if (value != "0" || !has_word("quota refquota reservation refreservation", name))
      apply("set", {name + '=' + value});
  }
  auto permissions = TRY(calls_.run({"zfs", "allow", former->name}));
  for (auto grants = TRY(grants_in(permissions, former->name)); auto& grant : grants) apply("allow", std::move(grant));
  return problems.empty() ? outcome<void>{} : fail(fault::backend_failed, joined(problems, "; "));
}

outcome<void> zfs_store::erase_contents(const std::string& handle) {
  auto part = TRY(find_part(handle));
  // A full dataset could not delete its files.
  TRY(calls_.run({"zfs", "set", "readonly=off", "reservation=none", "refreservation=none",
                  part.is_zvol ? "snapdev=hidden" : "quota=none", part.name}));
  if (!part.is_zvol) return erase_files(part.name, place_.directory + "/.mounts/erasing");
  auto attached = TRY(attach(handle));
  auto erased = erase_blocks(attached.source);
  detach(std::move(attached));
  return erased;
}

// A program that takes snapshots recursively goes on with a deleted dataset, so that is never without any. It is
// emptied, and destroyed when only snapshots of its empty state are left. True: these are gone.
outcome<bool> zfs_store::outlast_foreign_snapshots(const std::string& handle, const handle_test& is_in_catalog) {
  auto name = TRY(find_part(handle)).name;
  auto last_with_data = parse_number<uint64_t>(get(TRY(calls_.properties(name, emptied_property)), emptied_property));
  if (!last_with_data) TRY(erase_contents(handle));
  auto snapshots = TRY(calls_.snapshots(name));
  if (snapshots.empty()) return true;
  if (!last_with_data) {
    last_with_data = snapshots.back().id.txg;
    zfs_property mark{name, emptied_property, std::to_string(*last_with_data)};
    TRY(calls_.set_user_properties(name, {&mark, 1}));
  }
  if (std::ranges::any_of(snapshots, [&](auto& one) { return is_in_catalog(handle_named(one.name)); })) return false;
  if (snapshots.front().id.txg <= *last_with_data)
    return fail(fault::in_use, "A deleted volume keeps " + std::to_string(TRY(calls_.number(name, "used")) >> 20) +
                                   " MiB until its foreign snapshots expire; to free that now, run: zfs destroy " +
                                   name + "@%");
  return calls_.run({"zfs", "destroy", name + "@%"}).map([](auto&&) { return true; });
}

// Its snapshots hold nothing that its origin lacks.
outcome<void> zfs_store::destroy_view(const std::string& view) {
  if (!TRY(calls_.snapshots(view)).empty() && !calls_.run({"zfs", "destroy", view + "@%"}))
    return fail(fault::in_use, "A snapshot of " + view + " is held");
  return calls_.change({{"call", "destroy"}, {"name", view}}, "Cannot destroy " + view);
}

} // namespace troupe

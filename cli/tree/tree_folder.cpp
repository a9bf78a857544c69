#include "cli/tree/tree_folder.hpp"

#include "cli/base/arriving_file.hpp"
#include "cli/tree/product_list.hpp"
#include "messages/json_text.hpp"

#include <algorithm>
#include <cerrno>
#include <fcntl.h>
#include <filesystem>
#include <fstream>
#include <nlohmann/json.hpp>
#include <sys/file.h>

namespace troupe {
namespace {

namespace fs = std::filesystem;
using nlohmann::json;

constexpr size_t fingerprint_digits = 64;
constexpr const char *lists_folder = "/streams/v1", *products_name = "images.json", *index_name = "index.json";

/// FINGERPRINT.TYPE, or a part on its way. Nothing else in the folder is ours to remove: LXD, too, keeps images in
/// folders of that name.
bool is_image_file(const std::string& name) {
  static const std::set<std::string> types{"lxd.tar.xz", "squashfs", "root.tar.xz", "disk-kvm.img",
                                           "lxd_combined.tar.gz"};
  bool hidden = name.starts_with('.');
  auto digits = name.find_first_not_of("0123456789abcdef", hidden);
  if (digits != fingerprint_digits + hidden || name[digits] != '.') return false;
  auto type = name.substr(digits + 1);
  return hidden ? type == "0" || type == "1" : types.contains(type);
}

template <class Use>
void each_version(const json& products, Use use) {
  for (auto& product : products.at("products"))
    for (auto& version : product.at("versions")) use(version.at("items"));
}

std::string name_in(const json& item) { return fs::path{item.at("path").get<std::string>()}.filename(); }

std::set<std::string> names_in(const json& products) {
  std::set<std::string> out;
  each_version(products, [&](const json& items) {
    for (auto& item : items) out.insert(name_in(item));
  });
  return out;
}

/// The list that we wrote there, or one without images.
outcome<json> read_products(const std::string& path) {
  if (!fs::exists(path)) return json{{"products", json::object()}};
  std::ifstream file{path};
  auto out = try_parse_json(std::string{std::istreambuf_iterator<char>{file}, {}});
  if (!out.is_object() || out.value("content_id", json{}) != tree_content_id)
    return fail(fault::wrong_state, path + " was not created by this command: choose another directory");
  return out;
}

} // namespace

outcome<tree_folder> tree_folder::open(const std::string& path) {
  std::error_code problem;
  for (auto* folder : {lists_folder, "/images"}) {
    fs::create_directories(path + folder, problem);
    if (problem)
      return fail(fault::backend_failed, "Cannot create the directory " + path + folder + ": " + problem.message());
  }
  unique_fd lock{::open((path + "/images").c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)};
  if (!lock) return fail_errno(errno, "Cannot open " + path);
  if (::flock(lock.get(), LOCK_EX | LOCK_NB) != 0)
    return errno == EWOULDBLOCK ? fail(fault::busy, "Another process is writing to " + path)
                                : fail_errno(errno, "Cannot lock " + path);
  auto products = read_products(path + lists_folder + "/" + products_name);
  if (!products) return tl::unexpected{products.error()};
  tree_folder out{path, std::move(lock), std::move(*products)};
  // What a killed run has left must not take the room that this one needs.
  if (auto removed = out.remove_others(names_in(out.products_)); !removed) return tl::unexpected{removed.error()};
  return out;
}

bool tree_folder::has_files_of(const json& items) const {
  return !items.empty() && std::all_of(items.begin(), items.end(), [&](const json& item) {
    std::error_code problem;
    return fs::file_size(path_ + "/" + item.at("path").get<std::string>(), problem) ==
               item.at("size").get<uintmax_t>() &&
           !problem;
  });
}

std::map<std::string, json> tree_folder::known_items() const {
  std::map<std::string, json> out;
  each_version(products_, [&](const json& items) {
    if (has_files_of(items)) out.emplace(name_in(*items.begin()).substr(0, fingerprint_digits), items);
  });
  return out;
}

outcome<size_t> tree_folder::publish(const json& index, const json& products) const {
  auto lists = path_ + lists_folder;
  return sync_folder(images())
      .and_then([&] { return replace_file(lists, products_name, dump_json(products, {.indent = 1})); })
      .and_then([&] { return replace_file(lists, index_name, dump_json(index, {.indent = 1})); })
      .and_then([&] { return remove_others(names_in(products)); });
}

outcome<size_t> tree_folder::remove_others(const std::set<std::string>& named) const {
  size_t removed = 0;
  std::error_code problem;
  for (fs::directory_iterator at{images(), problem}, end; !problem && at != end; at.increment(problem)) {
    auto name = at->path().filename().string();
    if (is_image_file(name) && !named.contains(name)) removed += fs::remove(at->path(), problem);
    if (problem) break;
  }
  if (problem) return fail(fault::backend_failed, "Cannot remove old files of " + images() + ": " + problem.message());
  return removed;
}

} // namespace troupe

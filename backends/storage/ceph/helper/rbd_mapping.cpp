// Maps an image with the kernel's driver. The `rbd` command would connect to the cluster again, which takes several
// times as long as the mapping.
#include "backends/storage/ceph/helper/ceph_library.hpp"
#include "backends/storage/ceph/krbd_request.hpp"
#include "runtime/base/encoding.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <linux/keyctl.h>
#include <set>
#include <sys/syscall.h>
#include <unistd.h>

namespace troupe::ceph {
namespace {

constexpr size_t setting_max = 8192;
const std::string sysfs_bus = "/sys/bus/rbd";

[[noreturn]] void refuse_mapping(std::string why) { throw failure{EIO, std::move(why)}; }

std::string setting_of(connection& to, const char* name) {
  char value[setting_max];
  checked(CEPH(rados_conf_get)(to.cluster(), name, value, sizeof value));
  return value;
}

// It can be set for the cluster, the pool and the image.
std::string map_options_of(const image_ptr& image) {
  std::vector<rbd_config_option_t> all(256);
  int count = static_cast<int>(all.size()), result = 0;
  while ((result = CEPH(rbd_config_image_list)(image.get(), all.data(), &count)) == -ERANGE)
    all.resize(static_cast<size_t>(count));
  checked(result);
  std::string out;
  for (size_t i = 0; i < static_cast<size_t>(count); ++i)
    if (std::string_view{all[i].name} == "rbd_default_map_options") out = all[i].value;
  CEPH(rbd_config_image_list_cleanup)(all.data(), count);
  return out;
}

// librados does not hand out its key. These are the places where it looks, in its order.
std::optional<std::string> user_key(connection& to, const std::string& user) {
  if (setting_of(to, "auth_client_required") == "none") return std::nullopt;
  if (auto key = setting_of(to, "key"); !key.empty()) return key;
  if (auto file = setting_of(to, "keyfile"); !file.empty()) {
    auto key = read_whole_file(file);
    if (!key) refuse_mapping(key.error().message);
    return std::string{trimmed(*key)};
  }
  auto files = setting_of(to, "keyring");
  std::ranges::replace_if(
      files, [](char c) { return std::strchr(";= \t", c) != nullptr; }, ',');
  for (auto file : split_nonempty(files, ','))
    if (auto keyring = read_whole_file(std::string{file})) return key_in_keyring(*keyring, "client." + user);
  return std::nullopt;
}

/// In this thread's keyring while the result lives. The kernel's client makes a copy.
std::shared_ptr<void> lend_key(const std::string& description, const std::string& base64) {
  auto secret = from_base64(base64).value_or("");
  long key = syscall(SYS_add_key, "ceph", description.c_str(), secret.data(), secret.size(), KEY_SPEC_THREAD_KEYRING);
  if (key < 0) refuse_mapping(std::string{"the kernel does not take the user's key: "} + std::strerror(errno));
  return {nullptr, [key](void*) { syscall(SYS_keyctl, KEYCTL_UNLINK, key, KEY_SPEC_THREAD_KEYRING); }};
}

/// The numbers and clients of the devices that were mapped with this text.
std::set<std::pair<std::string, std::string>> devices_mapped_with(const std::string& text) {
  std::set<std::pair<std::string, std::string>> out;
  for (auto& device : std::filesystem::directory_iterator{sysfs_bus + "/devices"}) {
    auto attribute = [&](const char* name) {
      return std::string{trimmed(read_whole_file(device.path() / name).value_or(""))};
    };
    if (attribute("config_info") == text) out.emplace(device.path().filename(), attribute("client_addr"));
  }
  return out;
}

void add_device(const std::string& text) {
  auto control = open_path(sysfs_bus + "/add_single_major", O_WRONLY);
  if (!control) control = open_path(sysfs_bus + "/add", O_WRONLY);
  if (!control) refuse_mapping(control.error().message);
  if (::write(control->get(), text.data(), text.size()) >= 0) return;
  std::string why = errno == ENXIO ? "the kernel lacks a feature of the image" : std::strerror(errno);
  refuse_mapping(why + "; see dmesg");
}

} // namespace

// {"id"}: the number of the new device. The key's description is unique, which tells the device from concurrent ones.
json map_image(connection& to, const json& request) {
  auto& site = request.at("site");
  auto image = open_image(to, request, false);
  auto key = user_key(to, site.at("user"));
  krbd_image wanted{site.at("user"), site.at("pool"), image_name(image), key ? "troupe-" + make_uuid_v4() : "",
                    map_options_of(image)};
  image.reset();
  auto text = krbd_request(run_command(to, {{"prefix", "mon dump"}}), wanted);
  if (!text) refuse_mapping(text.error().message);
  auto lent = key ? lend_key(wanted.key, *key) : nullptr;
  auto before = devices_mapped_with(*text);
  add_device(*text);
  for (auto& device : devices_mapped_with(*text))
    if (!before.contains(device)) return device.first;
  refuse_mapping("its device was removed at once");
}

} // namespace troupe::ceph

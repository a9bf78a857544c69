#include "actors/config/cloud_seed.hpp"

#include "backends/image/cloud_config.hpp"

#include <algorithm>
#include <cctype>
#include <vector>

namespace troupe {
namespace {

constexpr std::string_view ssh_family = "cloud-init.ssh-keys.", no_key = "none";

login_key login_of(std::string_view value) {
  auto colon = value.find(':');
  return {std::string{value.substr(0, colon)}, std::string{value.substr(std::min(value.size(), colon + 1))}};
}

bool is_user_name(std::string_view name) {
  auto fits = [](unsigned char c) { return std::isalnum(c) || c == '_' || c == '-' || c == '.'; };
  return !name.empty() && name[0] != '-' && std::all_of(name.begin(), name.end(), fits);
}

} // namespace

bool is_seed_key(std::string_view key) {
  constexpr std::string_view older[] = {"user.meta-data", "user.network-config", "user.user-data", "user.vendor-data"};
  return key.starts_with("cloud-init.") || std::find(std::begin(older), std::end(older), key) != std::end(older);
}

std::string_view seed_part(const config_map& config, std::string_view part) {
  auto value = get(config, "cloud-init." + std::string{part});
  return value.empty() ? get(config, "user." + std::string{part}) : value;
}

told_config with_ssh_keys(config_map effective) {
  std::vector<login_key> logins;
  for (auto& [key, value] : effective)
    if (key.starts_with(ssh_family) && !value.empty() && value != no_key) logins.push_back(login_of(value));
  std::erase_if(effective, [](auto& entry) { return entry.first.starts_with(ssh_family); });
  told_config out{std::move(effective), {}};
  if (logins.empty()) return out;
  auto user_data = seed_part(out.keys, "user-data");
  std::string part = is_cloud_config(user_data) && lists_users(user_data) ? "user-data" : "vendor-data";
  auto data = seed_part(out.keys, part);
  auto added = is_cloud_config(data) ? with_login_keys(data, logins)
                                     : fail(fault::unsupported, "it is not a cloud-config document");
  if (added)
    for (auto family : {"cloud-init.", "user."}) out.keys[family + part] = *added; // images look for either
  else
    out.refused = "They cannot be added to the " + part + ": " + added.error().message;
  return out;
}

bool is_login_key(std::string_view value) {
  if (value == no_key) return true;
  auto [user, key] = login_of(value);
  return is_user_name(user) && key.find_first_not_of(' ') == 0 && key.find('\n') == key.npos;
}

} // namespace troupe

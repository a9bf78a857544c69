#include "backends/storage/ceph/krbd_request.hpp"

#include "messages/config_key.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>

namespace troupe {
namespace {

constexpr std::string_view messenger_option = "ms_mode=";

std::vector<std::string> monitor_addresses(const nlohmann::json& monitors, std::string_view type) {
  std::vector<std::string> out;
  for (auto& monitor : monitors.at("mons"))
    for (auto& address : monitor.at("public_addrs").at("addrvec"))
      if (address.at("type") == type) out.push_back(address.at("addr"));
  return out;
}

// udev and noudev are options of the `rbd` command, which the kernel refuses.
std::vector<std::string> kernel_options(std::string_view defaults) {
  std::vector<std::string> out;
  for (auto each : split(defaults, ','))
    if (auto option = trimmed(each); !option.empty() && !has_word("udev noudev share noshare", option))
      out.emplace_back(option);
  return out;
}

bool is_one_word(std::string_view text) {
  return !text.empty() && text.find(' ') == text.npos && !has_control_characters(text);
}

} // namespace

outcome<std::string> krbd_request(const nlohmann::json& monitors, const krbd_image& image) {
  auto options = kernel_options(image.default_options);
  auto mode =
      std::find_if(options.rbegin(), options.rend(), [](auto& one) { return one.starts_with(messenger_option); });
  bool is_chosen = mode != options.rend();
  auto addresses = monitor_addresses(monitors, is_chosen && *mode != "ms_mode=legacy" ? "v2" : "v1");
  if (addresses.empty() && !is_chosen) {
    addresses = monitor_addresses(monitors, "v2");
    options.emplace_back("ms_mode=prefer-crc");
  }
  if (addresses.empty())
    return fail(fault::invalid, "no monitor has an address for the ms_mode in rbd_default_map_options");
  options.insert(options.end(), {"noshare", "name=" + image.user});
  if (!image.key.empty()) options.push_back("key=" + image.key);
  std::vector<std::string> words{joined(addresses, ","), joined(options, ","), image.pool, image.name, "-"};
  if (auto bad = std::ranges::find_if_not(words, is_one_word); bad != words.end())
    return fail(fault::invalid, "the kernel takes no name or option with a space: " + *bad);
  return joined(words, " ");
}

std::optional<std::string> key_in_keyring(std::string_view keyring, std::string_view entity) {
  std::optional<std::string> out;
  bool is_its_section = false;
  for (auto whole : split(keyring, '\n')) {
    auto line = trimmed(whole.substr(0, whole.find_first_of("#;")));
    auto equals = line.find('=');
    if (line.starts_with('['))
      is_its_section = trimmed(line, "[] \t") == entity;
    else if (is_its_section && equals != line.npos && trimmed(line.substr(0, equals)) == "key")
      out = trimmed(line.substr(equals + 1), " \t\"'");
  }
  return out;
}

} // namespace troupe

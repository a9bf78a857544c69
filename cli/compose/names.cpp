#include "cli/compose/names.hpp"

#include "runtime/base/sha256.hpp"
#include "runtime/base/text.hpp"

namespace troupe::compose {
namespace {

constexpr size_t name_length_max = 63, bridge_length_max = 15, device_length_max = 48, name_hash_length = 6;

std::string with_dashes(std::string name, std::string_view allowed) {
  std::ranges::replace_if(
      name, [&](char c) { return std::isalnum(static_cast<unsigned char>(c)) == 0 && allowed.find(c) == allowed.npos; },
      '-');
  return std::string{trimmed(name, "-")};
}

std::string with_hash(const std::string& name, const std::string& whole, size_t length) {
  return name.substr(0, length - name_hash_length - 1) + '-' + sha256_hex(whole).substr(0, name_hash_length);
}

std::string fitted(const std::string& wanted, std::string_view allowed, size_t length) {
  auto name = with_dashes(wanted, allowed);
  return name.size() <= length ? name : with_hash(name, wanted, length);
}

} // namespace

std::string instance_name(const std::string& wanted) { return fitted(wanted, "", name_length_max); }
std::string bridge_name(const std::string& wanted) { return fitted(wanted, "_.", bridge_length_max); }
std::string volume_name(const std::string& wanted) { return fitted(wanted, "_.", name_length_max); }

std::string device_name(const std::string& kind, const std::string& path) {
  auto name = fitted(kind + path, "_.", device_length_max);
  bool is_unique = std::ranges::count(name, '-') == std::ranges::count(path, '/');
  return is_unique ? name : with_hash(name, path, device_length_max);
}

} // namespace troupe::compose

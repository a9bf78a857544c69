#pragma once

#include <algorithm>
#include <array>
#include <string_view>
#include <vector>

namespace troupe {

/// A CPU architecture. The names and numbers are those of LXD's API.
struct architecture_row {
  std::string_view name;        // as uname prints it; records and API replies use this spelling
  int number;                   // in the migration protocol
  std::string_view debian = {}; // Debian's name, where it has another one
  std::array<std::string_view, 4> aliases = {};
  std::array<std::string_view, 3> personalities = {}; // the 32-bit architectures that its kernel runs as well
};

/// Ubuntu's images for newer x86_64 CPUs. They have the same aliases as the images that run on every x86_64 CPU.
inline constexpr std::string_view x86_64_variant = "amd64v3";

inline constexpr architecture_row architecture_table[] = {
    {"i686", 1, "i386", {"i586", "386", "x86", "generic_32"}},
    {"x86_64", 2, "amd64", {x86_64_variant, "generic_64"}, {"i686"}},
    {"armv7l", 3, "armhf", {"armhfp", "armv7", "armv7a_hardfp", "armv7a_vfpv3_hardfp"}, {"armv6l"}},
    {"aarch64", 4, "arm64", {"arm64_generic"}, {"armv6l", "armv7l", "armv8l"}},
    {"ppc", 5, "powerpc"},
    {"ppc64", 6, "", {"powerpc64"}, {"ppc"}},
    {"ppc64le", 7, "ppc64el"},
    {"s390x", 8},
    {"mips", 9, "", {"mipsel", "mipsle"}},
    {"mips64", 10, "", {"mips64el", "mips64le"}, {"mips"}},
    {"riscv32", 11},
    {"riscv64", 12},
    {"armv6l", 13, "armel", {"arm"}},
    {"armv8l", 14, "", {}, {"armv6l", "armv7l"}},
    {"loongarch64", 15, "loong64"},
};

/// The row of a name or an alias, or nullptr. Only the first word counts: some images say "x86_64 x86_64".
inline const architecture_row* architecture_named(std::string_view name) {
  name = name.substr(0, name.find(' '));
  if (name.empty()) return nullptr;
  for (auto& row : architecture_table)
    if (row.name == name || row.debian == name || std::ranges::count(row.aliases, name) > 0) return &row;
  return nullptr;
}

/// The row with that number, or nullptr.
inline const architecture_row* architecture_numbered(int number) {
  for (auto& row : architecture_table)
    if (row.number == number) return &row;
  return nullptr;
}

/// "x86_64" for "amd64". An unknown name is returned unchanged.
inline std::string_view canonical_architecture(std::string_view name) {
  auto* row = architecture_named(name);
  return row ? row->name : name;
}

/// The same for Debian's names only: a variant such as "amd64v3" stays.
inline std::string_view kernel_architecture(std::string_view name) {
  auto* row = architecture_named(name);
  return row && row->debian == name ? row->name : name;
}

/// "amd64" for "x86_64".
inline std::string_view debian_architecture(std::string_view name) {
  auto* row = architecture_named(name);
  return row && row->name == name && !row->debian.empty() ? row->debian : name;
}

/// The architectures whose containers run on such a host, its own first.
inline std::vector<std::string_view> container_architectures(std::string_view host) {
  std::vector<std::string_view> out{canonical_architecture(host)};
  if (auto* row = architecture_named(host))
    for (auto name : row->personalities)
      if (!name.empty()) out.push_back(name);
  return out;
}

inline bool runs_containers_of(std::string_view host, std::string_view architecture) {
  auto all = container_architectures(host);
  return std::find(all.begin(), all.end(), canonical_architecture(architecture)) != all.end();
}

} // namespace troupe

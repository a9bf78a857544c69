#include "runtime/base/uefi_firmware.hpp"

#include "messages/json_text.hpp"
#include "runtime/base/io.hpp"

#include <algorithm>
#include <filesystem>
#include <map>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

namespace fs = std::filesystem;

// These come first, because existing VMs and their saved states have them.
uefi_files debian_firmware(std::string_view architecture, bool secure) {
  bool is_x86 = architecture == "x86_64";
  std::string prefix = is_x86 ? "/usr/share/OVMF/OVMF_" : "/usr/share/AAVMF/AAVMF_", size = is_x86 ? "_4M" : "";
  const char* secure_code = is_x86 ? ".secboot.fd" : ".ms.fd";
  return {prefix + "CODE" + size + (secure ? secure_code : ".fd"),
          prefix + "VARS" + size + (secure ? ".ms.fd" : ".fd")};
}

std::optional<uefi_files> described_firmware(const std::string& text, std::string_view architecture, bool secure) try {
  const auto all = parse_json(text);
  auto lists = [&](const char* list, const char* word) {
    return std::count(all.at(list).begin(), all.at(list).end(), word) > 0;
  };
  auto is_target = [&](const nlohmann::json& one) {
    return one.at("architecture") == std::string{architecture} &&
           dump_json(one.at("machines")).find(architecture == "x86_64" ? "pc-q35-" : "virt-") != std::string::npos;
  };
  const auto &code = all.at("mapping").at("executable"), &variables = all.at("mapping").at("nvram-template");
  bool suits = lists("interface-types", "uefi") &&
               std::any_of(all.at("targets").begin(), all.at("targets").end(), is_target) &&
               lists("features", "enrolled-keys") == secure && (secure || !lists("features", "requires-smm")) &&
               code.at("format") == "raw" && variables.at("format") == "raw";
  return suits ? std::optional<uefi_files>{{code.at("filename"), variables.at("filename")}} : std::nullopt;
} catch (const nlohmann::json::exception&) { // another kind of firmware, or an empty file that masks a descriptor
  return std::nullopt;
}

} // namespace

outcome<uefi_files> find_uefi_firmware(std::string_view architecture, bool secure, uint64_t variables_bytes,
                                       const std::string& root) {
  std::error_code missing;
  std::map<std::string, std::string> descriptors; // in the order of their names
  for (const char* directory : {"/usr/share/qemu/firmware", "/etc/qemu/firmware"})
    for (const auto& file : fs::directory_iterator{root + directory, missing})
      if (file.path().extension() == ".json") descriptors[file.path().filename()] = file.path();
  std::vector all{debian_firmware(architecture, secure)};
  for (const auto& [name, path] : descriptors)
    if (auto one = described_firmware(read_whole_file(path).value_or(""), architecture, secure)) all.push_back(*one);
  std::erase_if(all, [&](auto& one) {
    return !fs::exists(root + one.code, missing) || !fs::exists(root + one.variables, missing);
  });
  if (all.empty())
    return fail(fault::unsupported,
                "The UEFI firmware for " + std::string{architecture} + (secure ? " with the keys of Secure Boot" : "") +
                    " is not installed; see troupe doctor" + (secure ? ", or set security.secureboot=false" : ""));
  auto fitting =
      std::ranges::find(all, variables_bytes, [&](auto& one) { return fs::file_size(root + one.variables, missing); });
  const auto& chosen = fitting == all.end() ? all.front() : *fitting;
  return uefi_files{root + chosen.code, root + chosen.variables};
}

} // namespace troupe

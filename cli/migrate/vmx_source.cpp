#include "cli/migrate/source.hpp"
#include "messages/config_key.hpp"
#include "messages/percent.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <filesystem>

namespace troupe {
namespace {

// Lines of `key = "value"`. Keys have any case, and "|22" in a value is a byte.
config_map parse_vmx(std::string_view text) {
  config_map out;
  for (auto line : split_nonempty(text, '\n')) {
    auto equals = line.find('=');
    if (equals == std::string_view::npos) continue;
    auto value = trimmed(line.substr(equals + 1));
    if (value.starts_with('"')) value = value.substr(1, value.find('"', 1) - 1);
    std::string encoded;
    for (char c : value) encoded += c == '|' ? "%" : c == '%' ? "%25" : std::string{c};
    out[lower(trimmed(line.substr(0, equals), " \t\xef\xbb\xbf"))] =
        percent_decoded(encoded).value_or(std::string{value});
  }
  return out;
}

// The disk to boot from first, then by bus and number.
std::vector<std::string> vmx_devices(const config_map& settings) {
  std::vector<std::string> out;
  for (const auto& [key, value] : settings)
    if (key.ends_with(".present") && !key.starts_with('#') && is_true(lower(value)))
      out.push_back(key.substr(0, key.rfind('.')));
  auto order = get(settings, "bios.hddorder");
  auto first = lower(order.substr(0, order.find(',')));
  std::ranges::sort(out, [&](auto& a, auto& b) {
    return (a == first) != (b == first) ? a == first : strverscmp(a.c_str(), b.c_str()) < 0;
  });
  return out;
}

outcome<void> take_vmx_device(migration_source& out, const std::filesystem::path& directory, const config_map& settings,
                              const std::string& device) {
  auto setting = [&](const char* key) { return std::string{get(settings, device + '.' + key)}; };
  auto file = setting("filename");
  if (device.starts_with("ethernet")) {
    out.nics.push_back(
        {"", lower(setting(lower(setting("addresstype")) == "static" || setting("generatedaddress").empty()
                               ? "address"
                               : "generatedaddress"))});
  } else if (lower(file).ends_with(".vmdk")) {
    std::error_code missing;
    if (std::filesystem::canonical(directory / file, missing).parent_path() != directory)
      return fail(fault::not_found, "The disk " + file + " is not in the directory of the .vmx file");
    out.disks.emplace_back().blocks = TRY(image_blocks(directory / file));
  } else if (!file.empty() || matches_key("vtpm pcipassthru* sharedfolder* nvdimm*", device)) {
    out.notes.push_back("The device " + device + (file.empty() ? "" : " (" + file + ')') + " is not copied");
  }
  return {};
}

} // namespace

outcome<migration_source> describe_vmx(const std::string& path) {
  if (std::filesystem::file_size(path) > 1 << 20) return fail(fault::too_large, path + " is larger than 1 MiB");
  auto settings = parse_vmx(TRY(read_whole_file(path)));
  auto directory = std::filesystem::canonical(path).parent_path();
  if (std::filesystem::exists(path + ".lck") || !get(settings, "checkpoint.vmstate").empty())
    return fail(fault::wrong_state, "The VM is open or suspended in VMware; shut it down first");
  migration_source out{.is_live = false};
  for (const auto& device : vmx_devices(settings)) TRY(take_vmx_device(out, directory, settings, device));
  if (out.disks.empty()) return fail(fault::invalid, path + " describes no disk, or is encrypted");
  out.config["limits.cpu"] = get(settings, "numvcpus", "1");
  if (settings.contains("memsize")) out.config["limits.memory"] = settings["memsize"] + "MiB";
  bool is_uefi = lower(settings["firmware"]) == "efi", is_secure = is_true(lower(settings["uefi.secureboot.enabled"]));
  out.config["boot.mode"] = !is_uefi ? "bios" : is_secure ? "uefi-secureboot" : "uefi-nosecureboot";
  if (is_uefi) out.notes.emplace_back(uefi_variables_note);
  if (matches_key("win* longhorn*", lower(settings["guestos"]))) out.config["image.vm_devices"] = "emulated";
  return out;
}

} // namespace troupe

#include "cli/migrate/source.hpp"
#include "messages/try.hpp"
#include "runtime/base/byte_order.hpp"
#include "runtime/base/encoding.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/sync_protocol.hpp"

namespace troupe {
namespace {

constexpr const char* global_variable = "-8be4df61-93ca-11d2-aa0d-00e098032b8c";

bool has_system_partition(std::string_view start) {
  constexpr std::string_view type{"\x28\x73\x2a\xc1\x1f\xf8\xd2\x11\xba\x4b\x00\xa0\xc9\x3e\xc9\x3b", 16};
  auto first = little_endian(start, 512 + 72, 4) * 512, size = little_endian(start, 512 + 84, 4);
  for (uint64_t i = 0;
       i < std::min<uint64_t>(little_endian(start, 512 + 80, 4), 1024) && first + i * size < start.size(); ++i)
    if (start.substr(first + i * size, type.size()) == type) return true;
  return false;
}

// Without the four bytes of its attributes.
std::string host_uefi_variable(const std::string& name) {
  auto bytes = read_whole_file("/sys/firmware/efi/efivars/" + name + global_variable).value_or("");
  return bytes.substr(std::min<size_t>(4, bytes.size()));
}

// An EFI_LOAD_OPTION whose device path starts at the partition, so that it fits any disk controller. Empty: it has
// none.
std::string without_controller(const std::string& option) {
  size_t begin = 6;
  while (little_endian(option, begin, 2) != 0) begin += 2; // the description
  begin += 2;
  auto end = begin + little_endian(option, 4, 2);
  for (auto node = begin; node + 4 <= end && end <= option.size();
       node += std::max<uint64_t>(4, little_endian(option, node + 2, 2))) {
    if (option[node] != 4 || option[node + 1] != 1) continue;
    auto out = option.substr(0, begin) + option.substr(node);
    out[4] = static_cast<char>(end - node);
    out[5] = static_cast<char>((end - node) >> 8);
    return out;
  }
  return {};
}

} // namespace

outcome<std::optional<std::string>> boot_mode_of_disk(block_source& disk) {
  auto start = TRY(disk.read(0, std::min<uint64_t>(disk.size(), files::sync::block_bytes)));
  if (start.size() < 1024 || start.substr(510, 2) != "\x55\xaa") return std::nullopt;
  bool is_uefi = start.substr(512, 8) == "EFI PART" && has_system_partition(start);
  for (size_t entry = 446; entry < 510; entry += 16) is_uefi |= start[entry + 4] == '\xef';
  return is_uefi ? "uefi-nosecureboot" : "bios";
}

nlohmann::json host_boot_entries() {
  constexpr int stored_for_good = 7;
  auto out = nlohmann::json::object();
  std::string order = host_uefi_variable("BootOrder"), kept;
  for (size_t at = 0; at + 2 <= order.size(); at += 2) {
    auto name = "Boot" + upper(to_hex(std::string{order[at + 1], order[at]}));
    auto option = without_controller(host_uefi_variable(name));
    if (option.empty()) continue;
    out[name + global_variable] = {{"data", to_hex(option)}, {"attr", stored_for_good}};
    kept += order.substr(at, 2);
  }
  if (!kept.empty())
    out[std::string{"BootOrder"} + global_variable] = {{"data", to_hex(kept)}, {"attr", stored_for_good}};
  return out;
}

} // namespace troupe

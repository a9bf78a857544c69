#include "backends/instance/qemu/uefi_variables.hpp"

#include "messages/try.hpp"
#include "runtime/base/encoding.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

#include <algorithm>

namespace troupe::qemu {
namespace {

// The layout is that of PI's firmware volume header and of VariableFormat.h in EDK II. Numbers are little-endian.
constexpr size_t volume_signature_at = 40, volume_header_size_at = 48;
constexpr size_t store_size_at = 16, store_header_size = 28;
constexpr size_t state_at = 2, attributes_at = 4, timestamp_at = 16, name_size_at = 36, data_size_at = 40, guid_at = 44;
constexpr size_t variable_header_size = 60, guid_size = 16, guid_text_size = 36, timestamp_size = 16;
constexpr uint64_t variable_start = 0x55aa, state_added = 0x3f, state_being_replaced = 0x3e;
constexpr uint32_t non_volatile = 1, time_authenticated = 0x20;
constexpr std::string_view store_guid = "aaf32c78-947b-439a-a180-2e144ec37792";
// The firmware keeps the digests of all authenticated variables in this one.
constexpr const char* digest_list = "certdb-d9bee56e-75dc-49d9-b4d7-b534210f637a";
constexpr uint32_t digest_list_attributes = 0x27;
constexpr size_t digest_header_size = guid_size + 12;

uint64_t number_at(std::string_view bytes, size_t at, size_t size) {
  uint64_t out = 0;
  for (size_t i = size; i-- > 0;) out = out << 8 | static_cast<unsigned char>(bytes[at + i]);
  return out;
}

std::string bytes_of_number(uint64_t number, size_t size) {
  std::string out;
  for (; out.size() < size; number >>= 8) out += static_cast<char>(number & 0xff);
  return out;
}

// The first three fields of a GUID are stored little-endian.
std::string with_swapped_fields(std::string guid) {
  for (auto [from, to] : {std::pair{0, 4}, {4, 6}, {6, 8}}) std::reverse(guid.begin() + from, guid.begin() + to);
  return guid;
}

std::string guid_text(std::string_view stored) {
  return uuid_text(with_swapped_fields(std::string{stored.substr(0, guid_size)}).data());
}

std::string utf8_of_ucs2(std::string_view stored) {
  std::string out;
  for (size_t at = 0; at + 1 < stored.size(); at += 2) {
    auto code = number_at(stored, at, 2);
    if (code == 0) break;
    if (code >= 0xd800 && code < 0xe000) code = 0xfffd; // not a character in UCS-2
    if (code >= 0x800) out += static_cast<char>(0xe0 | code >> 12);
    if (code >= 0x80) out += static_cast<char>(code >= 0x800 ? 0x80 | (code >> 6 & 0x3f) : 0xc0 | code >> 6);
    out += static_cast<char>(code >= 0x80 ? 0x80 | (code & 0x3f) : code);
  }
  return out;
}

/// Without the final zero. Empty: the text is not valid, or has characters beyond UCS-2.
std::string ucs2_of_utf8(std::string_view text) {
  std::string out;
  for (size_t at = 0; at < text.size();) {
    uint64_t code = static_cast<unsigned char>(text[at++]);
    int more = code >= 0xe0 ? 2 : code >= 0xc0 ? 1 : 0;
    if (more > 0) code &= 0x3fU >> more;
    for (; more > 0 && at < text.size(); --more) code = code << 6 | (text[at++] & 0x3f);
    out += bytes_of_number(code, 2);
  }
  return utf8_of_ucs2(out) == text ? out : "";
}

struct stored_name {
  std::string name, guid;
};

outcome<stored_name> stored_name_of(const std::string& key) {
  auto name_size = key.size() - std::min(key.size(), guid_text_size + 1);
  auto name = ucs2_of_utf8(std::string_view{key}.substr(0, name_size)), guid = lower(key.substr(name_size));
  if (name.empty() || guid[0] != '-' || !is_uuid(guid.substr(1)))
    return fail(fault::invalid, "The name of a UEFI variable must have the form NAME-GUID: " + key.substr(0, 100));
  std::erase(guid, '-');
  return stored_name{name, with_swapped_fields(from_hex(guid).value())};
}

/// Where the variables are in the image.
outcome<std::pair<size_t, size_t>> find_store(std::string_view image) {
  auto none = fail(fault::corrupt, "The VM's file nvram has no UEFI variable store");
  if (image.size() < volume_header_size_at + 2 || image.substr(volume_signature_at, 4) != "_FVH") return none;
  auto store = number_at(image, volume_header_size_at, 2);
  if (image.size() < store + store_header_size || guid_text(image.substr(store)) != store_guid) return none;
  auto size = number_at(image, store + store_size_at, 4);
  if (size < store_header_size || size > image.size() - store) return none;
  return std::pair{store + store_header_size, size - store_header_size};
}

size_t aligned_size(size_t size) { return (size + 3) / 4 * 4; }

// The list's size, then for each variable: GUID, the entry's size, characters of the name, size of the digest.
void take_digests(uefi_variables& all) {
  auto list = all.extract(digest_list);
  std::string_view rest = list ? std::string_view{list.mapped().data} : "";
  for (rest.remove_prefix(std::min<size_t>(4, rest.size())); rest.size() >= digest_header_size;) {
    auto name = 2 * number_at(rest, guid_size + 4, 4), digest = number_at(rest, guid_size + 8, 4);
    if (name + digest > rest.size() - digest_header_size) return;
    auto owner = all.find(utf8_of_ucs2(rest.substr(digest_header_size, name)) + '-' + guid_text(rest));
    if (owner != all.end()) owner->second.digest = rest.substr(digest_header_size + name, digest);
    rest.remove_prefix(digest_header_size + name + digest);
  }
}

outcome<std::string> stored_variable(const std::string& key, const uefi_variable& variable) {
  auto [name, guid] = TRY(stored_name_of(key));
  auto bad = [&](const char* why) { return fail(fault::invalid, "UEFI variable " + key.substr(0, 100) + ": " + why); };
  if (!variable.timestamp.empty() && variable.timestamp.size() != timestamp_size)
    return bad("the timestamp must have 16 bytes");
  if (variable.data.empty()) return bad("the data is empty; omit the variable to delete it");
  if (!(variable.attributes & non_volatile)) return bad("attr must have the bit 1 (non-volatile), as 7 has");
  auto out = bytes_of_number(variable_start, 2) + bytes_of_number(state_added, 2) +
             bytes_of_number(variable.attributes, 4) + bytes_of_number(0, 8) + variable.timestamp;
  out.resize(name_size_at);
  out += bytes_of_number(name.size() + 2, 4) + bytes_of_number(variable.data.size(), 4) + guid + name +
         bytes_of_number(0, 2) + variable.data;
  out.resize(aligned_size(out.size()), '\xff');
  return out;
}

} // namespace

outcome<uefi_variables> read_uefi_variables(std::string_view image) {
  auto [from, size] = TRY(find_store(image));
  uefi_variables out;
  auto rest = image.substr(from, size);
  while (rest.size() >= variable_header_size && number_at(rest, 0, 2) == variable_start) {
    auto name = number_at(rest, name_size_at, 4), data = number_at(rest, data_size_at, 4);
    // A write was interrupted. The firmware then takes the header for all that there is of the variable.
    if (name == UINT32_MAX || data == UINT32_MAX || number_at(rest, state_at, 1) == UINT8_MAX) name = data = 0;
    if (name + data > rest.size() - variable_header_size)
      return fail(fault::corrupt, "The VM's UEFI variable store is damaged");
    auto key = utf8_of_ucs2(rest.substr(variable_header_size, name)) + '-' + guid_text(rest.substr(guid_at));
    uefi_variable variable{std::string{rest.substr(variable_header_size + name, data)},
                           static_cast<uint32_t>(number_at(rest, attributes_at, 4))};
    if (variable.attributes & time_authenticated) variable.timestamp = rest.substr(timestamp_at, timestamp_size);
    auto state = number_at(rest, state_at, 1);
    if (state == state_added || (state == state_being_replaced && !out.contains(key))) out[key] = std::move(variable);
    rest.remove_prefix(std::min(aligned_size(variable_header_size + name + data), rest.size()));
  }
  take_digests(out);
  return out;
}

outcome<std::string> with_uefi_variables(std::string image, const uefi_variables& variables) {
  auto [from, size] = TRY(find_store(image));
  std::string store, digests;
  for (auto& [key, variable] : variables) {
    if (key == digest_list)
      return fail(fault::invalid, "The UEFI variable certdb is built from the digests of the others");
    store += TRY(stored_variable(key, variable));
    if (variable.digest.empty()) continue;
    auto [name, guid] = TRY(stored_name_of(key));
    digests += guid + bytes_of_number(digest_header_size + name.size() + variable.digest.size(), 4) +
               bytes_of_number(name.size() / 2, 4) + bytes_of_number(variable.digest.size(), 4) + name +
               variable.digest;
  }
  if (!digests.empty())
    store +=
        TRY(stored_variable(digest_list, {bytes_of_number(4 + digests.size(), 4) + digests, digest_list_attributes}));
  if (store.size() > size)
    return fail(fault::too_large, "The UEFI variables need " + std::to_string(store.size()) +
                                      " bytes, and the firmware has " + std::to_string(size));
  store.resize(size, '\xff');
  return image.replace(from, size, store);
}

} // namespace troupe::qemu

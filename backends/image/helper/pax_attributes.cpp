#include "backends/image/helper/pax_attributes.hpp"

#include "runtime/base/text.hpp"

#include <archive.h>
#include <archive_entry.h>
#include <cassert>
#include <cstdio>
#include <endian.h>
#include <linux/posix_acl.h>
#include <linux/posix_acl_xattr.h>
#include <map>

namespace troupe::unpack {
namespace {

// In the names of attributes, GNU tar escapes "%" and "=", and libarchive also spaces, controls and all beyond ASCII.
// libarchive reads none of that back.
bool only_libarchive_escapes(unsigned byte) { return byte != 0 && (byte <= ' ' || byte > '~'); }
bool any_tar_escapes(unsigned byte) { return only_libarchive_escapes(byte) || byte == '%' || byte == '='; }

std::string unescaped_name(std::string_view name, bool (*is_escaped)(unsigned)) {
  std::string out;
  for (size_t at = 0; at < name.size(); ++at) {
    auto byte = name[at] == '%' && at + 2 < name.size() ? parse_number<unsigned>(name.substr(at + 1, 2), 16) : 0;
    bool is_escape = byte && is_escaped(*byte);
    out += is_escape ? static_cast<char>(*byte) : name[at];
    if (is_escape) at += 2;
  }
  return out;
}

/// Permissions by the kernel's tag and ID, in the order that it requires.
using acl_entries = std::map<std::pair<uint16_t, uint32_t>, uint16_t>;

acl_entries read_acl(archive_entry* from, int wanted, bool& is_complete) {
  static const std::map<int, uint16_t> tags{
      {ARCHIVE_ENTRY_ACL_USER_OBJ, ACL_USER_OBJ},   {ARCHIVE_ENTRY_ACL_USER, ACL_USER},
      {ARCHIVE_ENTRY_ACL_GROUP_OBJ, ACL_GROUP_OBJ}, {ARCHIVE_ENTRY_ACL_GROUP, ACL_GROUP},
      {ARCHIVE_ENTRY_ACL_MASK, ACL_MASK},           {ARCHIVE_ENTRY_ACL_OTHER, ACL_OTHER}};
  acl_entries out;
  if (archive_entry_acl_reset(from, wanted) == 0) return out;
  int type = 0, permissions = 0, tag = 0, id = 0;
  const char* name = nullptr;
  while (archive_entry_acl_next(from, wanted, &type, &permissions, &tag, &id, &name) == ARCHIVE_OK) {
    bool has_id = tag == ARCHIVE_ENTRY_ACL_USER || tag == ARCHIVE_ENTRY_ACL_GROUP;
    if (!tags.contains(tag) || (has_id && (id < 0 || id == INT32_MAX))) // libarchive caps larger IDs
      is_complete = false;
    else
      out[{tags.at(tag), has_id ? id : ACL_UNDEFINED_ID}] = static_cast<uint16_t>(permissions & 7);
  }
  return out;
}

bool is_valid_acl(const acl_entries& acl) {
  auto has = [&](uint16_t tag) { return acl.contains({tag, ACL_UNDEFINED_ID}); };
  return has(ACL_USER_OBJ) && has(ACL_GROUP_OBJ) && has(ACL_OTHER) && (acl.size() == 3 || has(ACL_MASK));
}

std::string acl_attribute(const acl_entries& acl) {
  std::string out;
  auto append = [&](const auto& part) { out.append(reinterpret_cast<const char*>(&part), sizeof part); };
  append(posix_acl_xattr_header{htole32(POSIX_ACL_XATTR_VERSION)});
  for (auto [whose, permissions] : acl)
    append(posix_acl_xattr_entry{htole16(whose.first), htole16(permissions), htole32(whose.second)});
  return out;
}

bool add_text_acl(archive_entry* from, int type, const char* name, attributes& into) {
  if (std::ranges::any_of(into.xattrs, [&](auto& each) { return each.first == name; })) return true;
  bool is_complete = true;
  auto acl = read_acl(from, type, is_complete);
  if (!is_valid_acl(acl)) return is_complete && acl.empty();
  into.xattrs.emplace_back(name, acl_attribute(acl));
  return is_complete;
}

constexpr size_t tar_block = 512, size_field = 124, checksum_field = 148, type_field = 156;

size_t whole_blocks(size_t size) { return (size + tar_block - 1) / tar_block * tar_block; }

/// A record is "LENGTH KEY=VALUE\n", and the length counts its own digits.
std::string corrected_records(std::string_view records, std::string_view path) {
  std::string out;
  while (!records.empty()) {
    const size_t key = records.find(' '), value = records.find('=');
    const size_t end = parse_number<size_t>(records.substr(0, key)).value();
    auto rest = unescaped_name(records.substr(key, value - key), only_libarchive_escapes);
    if (rest == " GNU.sparse.name")
      rest.append("=").append(path) += '\n';
    else
      rest += records.substr(value, end - value);
    size_t length = rest.size();
    while (length != rest.size() + std::to_string(length).size()) ++length;
    out += std::to_string(length) + rest;
    records.remove_prefix(end);
  }
  return out;
}

void set_size(std::string& block, size_t size) {
  std::snprintf(&block[size_field], 12, "%011o", static_cast<unsigned>(size));
  block.replace(checksum_field, 8, 8, ' ');
  unsigned sum = 0;
  for (unsigned char byte : block) sum += byte;
  std::snprintf(&block[checksum_field], 7, "%06o", sum & 0777777);
}

} // namespace

bool read_pax_attributes(archive_entry* from, attributes& into) {
  const char* name = nullptr;
  const void* value = nullptr;
  size_t size = 0;
  for (archive_entry_xattr_reset(from); archive_entry_xattr_next(from, &name, &value, &size) == ARCHIVE_OK;)
    if (keeps_xattr(name))
      into.xattrs.emplace_back(unescaped_name(name, any_tar_escapes),
                               std::string{static_cast<const char*>(value), size});
  bool has_default =
      into.type != S_IFDIR || add_text_acl(from, ARCHIVE_ENTRY_ACL_TYPE_DEFAULT, "system.posix_acl_default", into);
  return add_text_acl(from, ARCHIVE_ENTRY_ACL_TYPE_ACCESS, "system.posix_acl_access", into) && has_default;
}

std::string corrected_pax_header(std::string_view header, std::string_view path) {
  assert(header.size() > tar_block && header[type_field] == 'x');
  const size_t size = parse_number<size_t>(header.substr(size_field, 11), 8).value();
  std::string out{header.substr(0, tar_block)}, records = corrected_records(header.substr(tar_block, size), path);
  set_size(out, records.size());
  records.resize(whole_blocks(records.size()));
  return out.append(records).append(header.substr(tar_block + whole_blocks(size)));
}

} // namespace troupe::unpack

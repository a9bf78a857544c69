#include "backends/storage/ids/shift_journal.hpp"

#include <cstring>
#include <endian.h>

namespace troupe {
namespace {

// Numbers have 32 bits and are little-endian. A text, a table and the list of files each begin with their length.
constexpr std::string_view journal_format = "troupe-shift-1";

struct journal_writer {
  std::string bytes;

  void number(size_t value) {
    auto stored = htole32(static_cast<uint32_t>(value));
    bytes.append(reinterpret_cast<const char*>(&stored), sizeof stored);
  }
  void text(std::string_view value) {
    number(value.size());
    bytes += value;
  }
  void table(const shift_journal::id_table& ids) {
    number(ids.size());
    for (auto [from, to] : ids) {
      number(from);
      number(to);
    }
  }
};

struct journal_reader {
  std::string_view rest;
  bool good = true;

  std::string_view take(size_t size) {
    good = good && size <= rest.size();
    auto taken = rest.substr(0, good ? size : 0);
    rest.remove_prefix(taken.size());
    return taken;
  }
  uint32_t number() {
    uint32_t stored = 0;
    if (auto bytes = take(sizeof stored); good) std::memcpy(&stored, bytes.data(), sizeof stored);
    return le32toh(stored);
  }
  std::string_view text() { return take(number()); }
  shift_journal::id_table table() {
    shift_journal::id_table ids;
    for (auto count = number(); good && count > 0; --count) {
      auto from = number();
      ids[from] = number();
    }
    return ids;
  }
};

} // namespace

std::string encode_journal(const shift_journal& journal) {
  journal_writer out;
  out.text(journal_format);
  for (auto& phase : journal.phases) {
    out.table(phase.users);
    out.table(phase.groups);
  }
  out.number(journal.files.size());
  for (auto& file : journal.files) {
    out.text(file.path);
    out.text(file.capability);
    out.number(file.set_id_bits);
    out.number(file.lock_flags);
    out.number(file.read_only);
  }
  return std::move(out.bytes);
}

outcome<shift_journal> decode_journal(std::string_view bytes) {
  journal_reader in{bytes};
  shift_journal journal;
  in.good = in.text() == journal_format;
  for (auto& phase : journal.phases) {
    phase.users = in.table();
    phase.groups = in.table();
  }
  for (auto count = in.number(); in.good && count > 0; --count) {
    auto& file = journal.files.emplace_back();
    file.path = in.text();
    file.capability = in.text();
    file.set_id_bits = in.number();
    file.lock_flags = in.number();
    file.read_only = in.number() != 0;
  }
  if (!in.good || !in.rest.empty()) return fail(fault::corrupt, "The journal of the volume's ID shift is damaged");
  return journal;
}

} // namespace troupe

#include "persist/replication/table_hashes.hpp"

#include "persist/keys.hpp"
#include "persist/migrations.hpp"
#include "persist/tables.hpp"
#include "runtime/base/sha256.hpp"

#include <map>

namespace troupe::replication {
namespace {

std::string hash_table(const snapshot& records, table where) {
  sha256_sum hash;
  records.scan(where, {}, [&](std::string_view key, std::string_view value) {
    hash.add(encode_number(key.size()) + encode_number(value.size()));
    hash.add(key);
    hash.add(value);
    return true;
  });
  return hash.hex();
}

std::map<std::string, std::string> hashes_by_name(const table_hashes& all) {
  std::map<std::string, std::string> out;
  all.read([&](schema::TableHashes::Reader hashes) {
    for (auto one : hashes.getTables()) out.emplace(one.getName().cStr(), one.getHash().cStr());
  });
  return out;
}

} // namespace

table_hashes hash_tables(const snapshot& records, uint64_t index) {
  std::vector<table_row> replicated;
  for (const table_row& row : all_tables())
    if (row.where == scope::cluster) replicated.push_back(row);
  return table_hashes::make([&](schema::TableHashes::Builder out) {
    out.setIndex(index);
    out.setFormat(built_in_formats().newest.cluster);
    auto list = out.initTables(static_cast<uint>(replicated.size()));
    for (uint i = 0; i < list.size(); ++i) {
      list[i].setName(replicated[i].name);
      list[i].setHash(hash_table(records, replicated[i].id));
    }
  });
}

std::string differing_tables(const table_hashes& one, const table_hashes& other) {
  auto format = [](const table_hashes& of) { return of.read([](auto hashes) { return hashes.getFormat(); }); };
  if (format(one) != format(other)) return {};
  std::string out;
  auto theirs = hashes_by_name(other);
  for (auto& [name, hash] : hashes_by_name(one))
    if (theirs[name] != hash) out += (out.empty() ? "" : ", ") + name;
  return out;
}

} // namespace troupe::replication

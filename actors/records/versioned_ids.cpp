#include "actors/records/versioned_ids.hpp"

#include "persist/tables.hpp"
#include "runtime/base/sha256.hpp"
#include "runtime/base/text.hpp"
#include "runtime/base/uuid.hpp"

namespace troupe {
namespace {

std::string table_and_key(const record_key& of) { return in_project(row_of(of.first).name, of.second); }

} // namespace

versioned_id versioned_id::parse(std::string_view bytes) {
  auto space = bytes.find(' ');
  return {std::string{bytes.substr(0, space)}, parse_number<uint64_t>(bytes.substr(space + 1)).value_or(0)};
}

bool has_ids(const snapshot& records) { return records.get(table::resource_ids, ids_state_key) == ids_complete; }

outcome<void> check_has_ids(const snapshot& records, const std::string& feature) {
  if (has_ids(records)) return {};
  return fail(fault::unsupported, feature + " needs a newer release on all cluster members; upgrade them first");
}

std::string id_key(const record_key& of) {
  constexpr size_t key_max = 511;
  auto out = table_and_key(of);
  return out.size() <= key_max ? out : sha256_hex(out);
}

versioned_id id_of_record(const snapshot& records, const record_key& of) {
  return versioned_id::parse(records.get(table::resource_ids, id_key(of)).value_or(""));
}

std::optional<record_key> record_with_id(const snapshot& records, std::string_view id) {
  auto place = is_uuid(id) ? records.get(table::resource_ids, key_of_id(id)) : std::nullopt;
  auto where = place ? table_named(place->substr(0, place->find('/'))) : std::nullopt;
  if (!where) return std::nullopt;
  return record_key{*where, place->substr(place->find('/') + 1)};
}

write put_id(const record_key& of, const versioned_id& it) {
  return {table::resource_ids, id_key(of), it.id + ' ' + std::to_string(it.version)};
}

write put_place_of_id(const record_key& of, std::string_view id) {
  return {table::resource_ids, key_of_id(id), table_and_key(of)};
}

outcome<void> check_demands(const snapshot& records, const request_demands& demands) {
  if (!demands.name_resource()) return {};
  auto now = versioned_id::parse(records.get(table::resource_ids, demands.subject).value_or(""));
  if (now.id.empty()) return fail(fault::not_found, "The resource does not exist");
  if (!demands.id.empty() && demands.id != now.id)
    return fail(fault::precondition, "The name belongs to another resource than the one with the ID " + demands.id);
  if (demands.version == 0 || demands.version == now.version) return {};
  return fail(fault::precondition,
              "The resource has version " + std::to_string(now.version) + ", not " + std::to_string(demands.version));
}

std::shared_ptr<const header> without_demands(const std::shared_ptr<const header>& head) {
  if (!head->demands.any()) return head;
  auto out = std::make_shared<header>(*head);
  out->demands = {};
  return out;
}

std::string server_id(const store& db) { return uuid_of("server " + std::to_string(db.identity())); }

std::string event_log_id(const store& db) {
  return uuid_of(server_id(db) + db.member() + ' ' + std::to_string(db.epoch()));
}

} // namespace troupe

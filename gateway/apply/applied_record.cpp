#include "gateway/apply/applied_record.hpp"

#include "messages/json_text.hpp"
#include "messages/try.hpp"

namespace troupe {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(applied_record, document, of, declared, observed, listings)

namespace {

void replace_record(batch& into, const condition& stored, const applied_record& record) {
  auto bytes = record.listings.empty() ? std::nullopt : std::optional{dump_json(nlohmann::json(record))};
  if (bytes == stored.value) return;
  into.conditions.push_back(stored);
  into.writes.push_back({table::counters, stored.key, bytes});
}

outcome<void> record_listing(batch& into, const api_session& session, const change_set& all,
                             const declared_resource& one) {
  if (!TRY(session.find(one.of))) return fail(fault::precondition, "It was deleted during the apply");
  auto stored = unchanged(session.with.db.read(), table::counters, one.of.key());
  auto last = stored.value ? applied_record::parse(*stored.value) : applied_record{};
  bool is_new = all.includes("create", one.of);
  if (!is_new && !TRY(session.may("PUT", one.of))) {
    if (last.document == all.document && last.declared == one.values) return {};
    return fail(fault::forbidden, "not authorized");
  }
  applied_record record{all.document, one.of, one.values, *one.observed, last.listings};
  std::erase_if(record.observed, [](const auto& field) { return field.first.back().starts_with("volatile."); });
  // A document without a name could never release it.
  std::erase_if(record.listings, [](const auto& listing) { return listing.first.ends_with('/'); });
  auto& may_prune = record.listings[all.document];
  may_prune = may_prune || is_new || TRY(session.may("DELETE", one.of));
  replace_record(into, stored, record);
  return {};
}

void record_release(batch& into, const snapshot& records, const std::string& document, const resource_ref& of) {
  auto stored = unchanged(records, table::counters, of.key());
  if (!stored.value) return;
  auto record = applied_record::parse(*stored.value);
  record.listings.erase(document);
  if (record.document == document) record = {"", of, {}, {}, record.listings};
  replace_record(into, stored, record);
}

} // namespace

applied_record applied_record::parse(std::string_view bytes) {
  auto out = parse_json(bytes).get<applied_record>();
  if (out.listings.empty()) out.listings.emplace(out.document, true); // stored by 1.0.39 or earlier
  return out;
}

bool applied_record::is_prunable_by(const std::string& pruning) const {
  return listings.size() == 1 && listings.begin()->first == pruning && listings.begin()->second;
}

std::optional<applied_record> find_applied_record(const snapshot& records, const resource_ref& of) {
  auto bytes = records.get(table::counters, of.key());
  return bytes ? std::optional{applied_record::parse(*bytes)} : std::nullopt;
}

outcome<void> observe_change(const api_session& session, const change_set& changes, const planned_change& done) {
  auto listed = std::ranges::find(changes.declared, done.of.key(), [](const auto& one) { return one.of.key(); });
  if (listed == changes.declared.end() || (done.action != "create" && done.action != "update")) return {};
  auto live = TRY(session.find(listed->of));
  if (!live) return {};
  auto planned = std::exchange(*listed->observed, fields_of(live->metadata, listed->fields));
  // Another client may have set a declared value that the plan had found right.
  for (const auto& [path, value] : listed->values) {
    if (std::ranges::count(done.changes, path, &field_change::path) > 0 || done.action == "create") continue;
    listed->observed->erase(path);
    listed->observed->insert(planned.extract(path));
  }
  return {};
}

outcome<batch> record_apply(const api_session& session, const change_set& changes) {
  batch out;
  for (const auto& one : changes.declared)
    if (auto done = record_listing(out, session, changes, one); !done) return failure_of(one.of, done.error());
  for (const auto& one : changes.released) record_release(out, session.with.db.read(), changes.document, one);
  return out;
}

} // namespace troupe

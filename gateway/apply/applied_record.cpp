#include "gateway/apply/applied_record.hpp"

#include "actors/records/versioned_ids.hpp"
#include "gateway/apply/document_records.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

namespace troupe {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE_WITH_DEFAULT(applied_record, document, of, declared, observed, listings, source,
                                                base_image, earlier)

namespace {

void replace_record(batch& into, const condition& stored, const applied_record& record) {
  auto bytes = record.listings.empty() ? std::nullopt : std::optional{dump_json(nlohmann::json(record))};
  if (bytes == stored.value) return;
  into.conditions.push_back(stored);
  into.writes.push_back({table::counters, stored.key, bytes});
}

outcome<void> record_listing(batch& into, const api_session& session, const change_set& all,
                             const declared_resource& one) {
  if (!one.id->empty())
    into.conditions.push_back(unchanged(session.with.db.read(), table::resource_ids, key_of_id(*one.id)));
  if (!TRY(session.find(one.identified()))) return fail(fault::precondition, "It was deleted during the apply");
  auto stored = unchanged(session.with.db.read(), table::counters, one.of.key());
  auto last = stored.value ? applied_record::parse(*stored.value) : applied_record{};
  bool is_new = all.includes("create", one.of);
  if (!is_new && !TRY(session.may("PUT", one.of))) {
    if (last.document == all.document && last.declared == one.values) return {};
    return fail(fault::forbidden, "not authorized");
  }
  applied_record record{all.document,  one.identified(), one.values,      *one.observed,
                        last.listings, last.source,      last.base_image, last.earlier};
  if (last.listings.contains(last.document) && !last.document.ends_with('/'))
    record.earlier[last.document] = last.declared;
  record.earlier.erase(all.document);
  const field_path image_path{"config", "volatile.base_image"};
  if (const auto& image = value_at(*one.observed, image_path); image.is_string() && !one.source.is_null()) {
    record.source = one.source;
    record.base_image = image;
  }
  std::ranges::move(marks_of_secrets(session.with.db.read(), one.of, one.secrets), std::back_inserter(into.writes));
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
  record.earlier.erase(document);
  if (record.document == document) record = {"", of, {}, {}, record.listings, {}, {}, record.earlier};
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

std::map<std::string, applied_record> applied_records_of(const snapshot& records, const std::string& document) {
  std::map<std::string, applied_record> out;
  records.scan(table::counters, applied_prefix, [&](std::string_view key, std::string_view bytes) {
    auto record = applied_record::parse(bytes);
    if (record.listings.contains(document)) out.emplace(key, std::move(record));
    return true;
  });
  return out;
}

std::vector<write> marks_of_secrets(const snapshot& records, const resource_ref& of, const secret_names& names) {
  std::vector<write> out;
  for (const auto& name : names)
    if (auto key = declared_secret_key(of.scope(), name); !records.get(table::counters, key))
      out.push_back({table::counters, key, ""});
  return out;
}

outcome<void> observe_change(const api_session& session, const change_set& changes, const planned_change& done) {
  const auto* listed = changes.listing_of(done.of);
  if (listed == nullptr || (done.action != "create" && done.action != "update")) return {};
  auto live = TRY(session.find(listed->identified()));
  if (!live) return {};
  *listed->id = live->id;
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
  record_document(out, session.with.db.read(), session.head.who, changes);
  return out;
}

} // namespace troupe

#include "gateway/apply/document_records.hpp"

#include "actors/records/versioned_ids.hpp"
#include "gateway/apply/applied_record.hpp"
#include "gateway/apply/document.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

using resources_by_key = std::map<std::string, resource_ref>;

std::string owner_name(const principal& who) { return who.protocol + '/' + who.username; }

struct known_document {
  document_record stored; // empty for one of an older release
  resources_by_key resources;

  std::string owner() const {
    return stored.read([](auto it) { return text(it.getOwner()); });
  }
};

/// By name. A resource that was deleted or renamed has lost its applied record, and is known only to the document's.
std::map<std::string, known_document> documents_in(const snapshot& records, const std::string& project) {
  std::map<std::string, known_document> out;
  auto prefix = project + '/';
  for (const auto& key : keys_of(records, table::documents, prefix)) {
    auto& it = out[key.substr(prefix.size())] = {*load<schema::Document>(records, table::documents, key), {}};
    it.stored.read([&](schema::Document::Reader stored) {
      for (auto one : stored.getResources()) {
        resource_ref of{one.getType(), one.getProject(), one.getPath(), "", one.getId()};
        it.resources[of.key()] = of;
      }
    });
  }
  records.scan(table::counters, applied_prefix, [&](std::string_view key, std::string_view bytes) {
    auto record = applied_record::parse(bytes);
    for (const auto& [document, _] : record.listings)
      if (document.starts_with(prefix) && document != prefix)
        out[document.substr(prefix.size())].resources[std::string{key}] = record.of;
    return true;
  });
  return out;
}

void fill_resources(schema::Document::Builder into, const resources_by_key& from) {
  auto list = into.initResources(count(from));
  for (unsigned i = 0; const auto& [_, of] : from) {
    list[i].setType(of.type);
    list[i].setProject(of.project);
    list[i].setPath(of.path);
    list[i].setUrl(of.url());
    list[i++].setId(of.id);
  }
}

bool may_see_document(const header& head, const known_document& it) {
  return head.who.may_see(head.project) || it.owner() == owner_name(head.who);
}

resources_by_key visible_resources(const principal& who, resources_by_key all) {
  std::erase_if(all, [&](const auto& one) {
    return visibility_of(who, one.second.project, one.second.path) == visibility::none;
  });
  return all;
}

document_record as_shown(const header& head, const std::string& name, const known_document& it) {
  return changed(it.stored, [&](schema::Document::Builder out) {
    out.setName(name);
    out.setProject(head.project);
    fill_resources(out, visible_resources(head.who, it.resources));
  });
}

outcome<known_document> find_document(const api_session& session, const std::string& name) {
  auto found = documents_in(session.with.db.read(), session.head.project).extract(name);
  if (!found || !may_see_document(session.head, found.mapped())) return fail(fault::not_found, "Document not found");
  return found.mapped();
}

struct resource_drift {
  std::string status;
  field_changes changes = {};
};

outcome<resource_drift> drift_of(const api_session& session, const std::string& document, const resource_ref& of) {
  auto live = TRY(session.with_all_permissions().find(of));
  auto records = session.with.db.read();
  if (!live) return resource_drift{record_with_id(records, of.id) ? "renamed" : "deleted"};
  auto last = find_applied_record(records, of);
  if (!last || !last->listings.contains(document)) return resource_drift{"unmanaged"};
  if (last->document != document) return resource_drift{"shared"};
  auto changes = reversed(changes_to_reapply(*last, live->metadata));
  return resource_drift{changes.empty() ? "unchanged" : "drifted",
                        with_secrets_redacted(changes, declared_secrets(records, of.scope()))};
}

outcome<void> check_may_edit(const api_session& session, const resource_ref& of) {
  if (session.head.who.level == trust::full || !TRY(session.with_all_permissions().find(of)) ||
      TRY(session.may("PUT", of)))
    return {};
  return fail(fault::forbidden, "not authorized: the document lists a resource that you may not edit");
}

} // namespace

void record_document(batch& into, const snapshot& records, const principal& who, const change_set& changes) {
  const auto& key = changes.document;
  if (key.empty() || key.ends_with('/') || !has_ids(records)) return;
  auto project = key.substr(0, key.find('/')), name = key.substr(project.size() + 1);
  auto it = documents_in(records, project)[name];
  bool releases = changes.kind == "apply.release",
       is_idle = changes.changes.empty() && changes.adopted.empty() && changes.released.empty();
  auto resources = releases ? it.resources : resources_by_key{};
  for (const auto& one : changes.declared) resources[one.of.key()] = one.identified();
  for (const auto& one : changes.unlisted) resources[one.key()] = one;
  for (const auto& one : changes.released) resources.erase(one.key());
  if (!releases && is_idle && (resources.size() == it.resources.size() || it.owner() != owner_name(who))) return;
  into.conditions.push_back(unchanged(records, table::documents, key));
  if (releases && resources.empty()) return into.writes.push_back(erase(table::documents, key));
  into.writes.push_back(put(table::documents, key, changed(it.stored, [&](schema::Document::Builder out) {
                              fill_resources(out, resources);
                              if (releases) return;
                              if (!out.hasOwner()) out.setOwner(owner_name(who));
                              out.setAppliedBy(owner_name(who));
                              out.setAppliedAt(now_ns());
                            })));
}

outcome<void> check_may_change_document(const api_session& session, const std::string& name) {
  if (session.head.who.level == trust::full) return {};
  auto it = documents_in(session.with.db.read(), session.head.project)[name];
  if (it.owner().empty() || it.owner() == owner_name(session.head.who)) return {};
  for (const auto& [_, of] : it.resources) TRY(check_may_edit(session, of));
  return {};
}

std::vector<document_record> shown_documents(const api_session& session) {
  std::vector<document_record> out;
  for (auto documents = documents_in(session.with.db.read(), session.head.project); const auto& [name, it] : documents)
    if (may_see_document(session.head, it)) out.push_back(as_shown(session.head, name, it));
  return out;
}

outcome<document_record> shown_document(const api_session& session, const std::string& name) {
  auto it = TRY(find_document(session, name));
  std::vector<resource_drift> drifts;
  for (const auto& [_, of] : visible_resources(session.head.who, it.resources))
    drifts.push_back(TRY(drift_of(session, in_project(session.head.project, name), of)));
  return changed(as_shown(session.head, name, it), [&](schema::Document::Builder out) {
    for (unsigned i = 0; i < drifts.size(); ++i) {
      out.getResources()[i].setStatus(drifts[i].status);
      fill(out.getResources()[i].initDrift(count(drifts[i].changes)), drifts[i].changes);
    }
  });
}

outcome<change_set> plan_release(const api_session& session, const std::string& name,
                                 const std::vector<std::string>& urls) {
  const auto& head = session.head;
  auto it = TRY(find_document(session, name));
  if (it.owner() != owner_name(head.who) && !head.who.may("operator", the_project(head.project)))
    return fail(fault::forbidden,
                "Only its owner and the operators of its project can release resources of a document");
  TRY(check_has_ids(session.with.db.read(), "A release"));
  auto key = in_project(head.project, name);
  change_set out{.kind = "apply.release",
                 .description = "Releasing resources of a document",
                 .entity = "document/" + key,
                 .document = key};
  for (const auto& [_, of] : it.resources)
    if (urls.empty() || std::ranges::count(urls, of.url()) > 0) out.released.push_back(of);
  for (const auto& url : urls)
    if (std::ranges::none_of(out.released, [&](const auto& of) { return of.url() == url; }))
      return fail(fault::not_found, "The document does not list " + url);
  for (const auto& of : out.released) TRY(check_may_edit(session, of));
  out.event = lifecycle_event(head, "document", name, "document-released", "/1.0/documents/" + name,
                              {{"resources", std::to_string(out.released.size())}});
  return out;
}

void note_renamed_resources(const api_session& session, change_set& changes) {
  auto records = session.with.db.read();
  load<schema::Document>(records, table::documents, changes.document)
      .value_or(document_record{})
      .read([&](schema::Document::Reader stored) {
        for (auto one : stored.getResources()) {
          resource_ref of{one.getType(), one.getProject(), one.getPath()};
          auto found = record_with_id(records, view(one.getId()));
          if (!found || !changes.includes("create", of)) continue;
          auto now = address_of_record(*found, records.get(found->first, found->second).value_or(""));
          if (visibility_of(session.head.who, now.project, now.path) != visibility::none)
            changes.notes.push_back(
                of.title() + " is now " + now.url() +
                ". The apply creates a new one in its place; to keep using the old one, change the document");
        }
      });
}

} // namespace troupe

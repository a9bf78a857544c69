#pragma once

#include "gateway/apply/applied_record.hpp"

namespace troupe {

/// One list of a document.
struct document_list {
  std::string name;   // "network_acls"
  std::string type;   // "network_acl"
  std::string url;    // with a placeholder for the parent, if there is one, and one for the name
  std::string parent; // the field that names it: "network", "pool"
  std::string name_field;
  std::string feature; // the project key that gives a project its own; "always"; empty for projects
  std::string fields;  // that an update can change
  std::string fixed;   // that only a create can set
  capnp::StructSchema post;

  resource_ref ref(const std::string& project, const std::string& parent_name, const std::string& own_name) const;
};
/// A resource depends only on those of earlier lists, or of its own.
const std::vector<document_list>& document_lists();

struct document_entry : declared_resource {
  const document_list* list = nullptr;
  nlohmann::json body;            // of its create
  std::string target;             // the cluster member for a new instance or volume
  bool names_later_entry = false; // in a cycle
};

struct apply_document {
  std::string name;
  std::vector<document_entry> entries; // in the order of their creation
};

/// Unknown fields are refused. Values get the types of their schemas. `project` is for the entries that name none.
outcome<apply_document> parse_document(std::string_view text, const std::string& project);

/// Compares the document with the resources, and with what its last apply has left. `validates`: also asks the server
/// whether it would accept the changes that do not depend on earlier ones.
outcome<change_set> plan_document(const api_session& session, schema::ApplyPost::Reader post, bool validates);

/// What the same apply would change now. `live` is what a GET shows.
field_changes changes_to_reapply(const applied_record& last, const nlohmann::json& live);

/// The document of what the caller can see in the session's project, or in all projects. Secrets are redacted.
/// `targets`: instances and volumes name their cluster members.
outcome<nlohmann::json> export_document(const api_session& session, bool all_projects, bool targets);

} // namespace troupe

#include "gateway/views/resource_view.hpp"

#include "actors/records/names.hpp"
#include "actors/resources/secrets.hpp"
#include "actors/store/references.hpp"
#include "gateway/views/json_lists.hpp"
#include "messages/json_plan.hpp"
#include "messages/json_text.hpp"
#include "runtime/base/text.hpp"

#include <nlohmann/json.hpp>

namespace troupe {
namespace {

std::string_view json_type_of(const json_detail::field_plan& field) {
  auto type = field.field.getType();
  if (type == capnp::Type::from<capnp::List<schema::KeyValue>>()) return "map";
  if (type == capnp::Type::from<capnp::List<capnp::Text>>()) return "strings";
  if (type.isText() || type.isEnum() || field.time) return "string";
  return type.isBool() ? "bool" : type.isList() || type.isStruct() ? "json" : "integer";
}

nlohmann::json fields_json(capnp::StructSchema schema) {
  auto out = nlohmann::json::array();
  for (auto& field : json_detail::plan_of(schema)) out.push_back({{"name", field.name}, {"type", json_type_of(field)}});
  return out;
}

template <class Use>
void read_shown_spec(const principal& who, const resource_id& id, std::string_view record, const Use& use) {
  read_spec(*id.kind, record, [&](auto spec) {
    read_as_seen_by(who, {std::string{id.kind->type}, id.project, id.url()}, spec, use);
  });
}

} // namespace

std::vector<std::string> resource_printer::users_of(const resource_id& id) {
  auto& hooks = hooks_of(kind_);
  if (!users_) users_ = hooks.used_by ? hooks.used_by(records_) : users_by_references(records_, table_of(kind_));
  return users_(id.key());
}

std::string resource_printer::json(const resource_id& id, std::string_view record, bool with_state) {
  auto& hooks = hooks_of(kind_);
  std::string out = "{";
  read_shown_spec(who_, id, record, [&](capnp::DynamicStruct::Reader spec) {
    write_json_fields(out, spec);
    if (hooks.show) hooks.show({with_, records_, who_, id, spec, with_state}, out);
  });
  if (kind_.in_project()) {
    write_json_name(out, "project");
    write_json_string(out, id.project);
  }
  if (hooks.shows_used_by) write_used_by(out, who_, users_of(id));
  return out + '}';
}

void resource_printer::fill_view(capnp::DynamicStruct::Builder out, const resource_id& id, std::string_view record) {
  auto& hooks = hooks_of(kind_);
  read_shown_spec(who_, id, record, [&](capnp::DynamicStruct::Reader spec) {
    copy_shown(spec, out.init("spec").as<capnp::DynamicStruct>());
    if (hooks.show_on_bus) hooks.show_on_bus({with_, records_, who_, id, spec}, out);
  });
  if (hooks.shows_used_by) set_strings(out, "usedBy", visible_urls(who_, users_of(id)));
  out.set("etag", capnp::Text::Reader{etag_of(record)});
}

std::string resource_metadata_json() {
  auto out = nlohmann::json::array();
  for (auto& kind : resource_kinds()) {
    auto& hooks = hooks_of(kind);
    std::string columns{kind.columns};
    std::ranges::replace(columns, ' ', ',');
    out.push_back({{"type", kind.type},
                   {"title", kind.title},
                   {"url", kind.url},
                   {"parent", kind.parent},
                   {"in_project", kind.in_project()},
                   {"inheritable", kind.in_project() && kind.feature != "always"},
                   {"renamable", kind.renamable},
                   {"tenants_may_change", kind.tenants_may_change},
                   {"administrators_only", guarding_kind(kind).access == permissions::administrators},
                   {"name_field", kind.name_field},
                   {"command", kind.command},
                   {"event", kind.event_prefix()},
                   {"columns", words_of(columns)},
                   {"create_fields", fields_json(hooks.post)},
                   {"update_fields", fields_json(hooks.put)},
                   {"example", parse_json(hooks.example)}});
  }
  return dump_json(out);
}

} // namespace troupe

#include "actors/access/access_change.hpp"
#include "actors/resources/hooks.hpp"

namespace troupe {
namespace {

std::vector<std::string> mapped_groups(capnp::DynamicStruct::Reader spec) {
  return to_vector(spec.as<schema::IdentityProviderGroup>().getGroups());
}

// Under another name it maps another group of the provider, so the members of the old one lose their permissions.
outcome<void> apply_mapping(resource_change& change) {
  auto had = mapped_groups(change.before), groups = mapped_groups(change.after.asReader());
  bool narrows = !change.creates() &&
                 (!change.updates() || !rights_of(change.records, groups).cover(rights_of(change.records, had)));
  if (narrows) change.event_context.emplace(narrowed_mark, "true");
  if (change.is(change_verb::REMOVE)) return {};
  for (auto* list : {&had, &groups}) {
    TRY(check_groups(change.records, *list));
    TRY(check_gift(change.who(), rights_of(change.records, *list)));
  }
  expect_groups(change.records, change.plan, groups);
  return {};
}

references references_of_mapping(expander&, std::string_view, std::string_view bytes) {
  references out;
  for (auto& group : provider_group_record::from_bytes(bytes).read([](auto m) { return to_vector(m.getGroups()); }))
    out.both(table::auth_groups, group);
  return out;
}

} // namespace

resource_hooks identity_provider_group_hooks() {
  return {.spec = capnp::Schema::from<schema::IdentityProviderGroup>(),
          .post = capnp::Schema::from<schema::IdentityProviderGroup>(),
          .put = capnp::Schema::from<schema::IdentityProviderGroupPut>(),
          .example = R"({"name": "staff", "groups": []})",
          .validate_name = [](auto& change) { return check_access_name("Identity provider group", change.new_name()); },
          .apply = apply_mapping,
          .names = references_of_mapping,
          .held = {table::auth_groups},
          .shows_used_by = false};
}

} // namespace troupe

#include "cli/resources/standard_commands.hpp"

#include "cli/base/fields.hpp"
#include "cli/list/text.hpp"
#include "cli/remote/chosen_server.hpp"
#include "cli/resources/arguments.hpp"
#include "cli/resources/verbs.hpp"
#include "cli/tasks/dry_run.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <iostream>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

/// Resolves the first `count` names of the command line. Only the first name can have a remote.
outcome<resource> resolve_names(const resource_kind& kind, const invocation& call, size_t count) {
  auto arguments = name_arguments(kind);
  auto typed = [&](size_t i) {
    return i + 1 == arguments.size() ? typed_resource(call, arguments[i]) : call.text(arguments[i]);
  };
  auto first = TRY(find_remote(call, typed(0)));
  std::string name;
  std::vector<std::string> encoded;
  for (size_t i = 0; i < count; ++i) {
    name = i == 0 ? first.name : typed(i);
    if (name.empty()) return fail(fault::invalid, "The name of the " + kind.lineage()[i]->noun() + " is missing");
    encoded.push_back(percent_encoded(name));
  }
  return resource{first.on.targeted(call), kind.url_for(encoded), kind.noun(), name, client_kind_of(kind).writable};
}

outcome<void> list_standard(const invocation& call) {
  auto all = TRY(find_collection(*call.kind, call));
  return print_list(call, client_kind_of(*call.kind).columns, TRY(all.on.at.get(all.url("recursion=1"))));
}

outcome<void> create_standard(const resource& one, const invocation& call) {
  return create_typed(one, call, {{call.kind->name_field, one.name}});
}

/// A line for each entry of the trash that is in the pool.
outcome<std::vector<std::string>> trash_lines_of_pool(const resource& pool) {
  std::vector<std::string> out;
  if (listed(TRY(read_resource(pool)), "used_by", " ").find("/1.0/trash/") == std::string::npos) return out;
  for (auto all = TRY(pool.on.at.get("/1.0/trash?recursion=1&all-projects=true")); const auto& entry : all)
    if (text_of(entry, "pool") == pool.name)
      out.push_back(printable((entry["type"] == "instance" ? "instance " : "volume ") + text_of(entry, "project") +
                              '/' + text_of(entry, "name")));
  return out;
}

outcome<void> delete_pool_with_trash(const resource& pool, const invocation& call) {
  auto entries = TRY(trash_lines_of_pool(pool));
  TRY(destroy_data(pool, call, "DELETE", nullptr));
  for (const auto& entry : entries)
    std::cout << (call.flag("--dry-run") ? "Would delete" : "Deleted") << " from the trash, with its pool: " << entry
              << '\n';
  return {};
}

enum class naming { none, one, several }; // how many resources of the kind itself a command names

struct standard_verb {
  std::string name;
  std::string summary;
  outcome<void> (*run)(const invocation& call);
  naming names;
  std::vector<argument> more = {};
  bool per_member = true; // takes --target if the kind has member-specific keys
};

std::vector<standard_verb> verbs_of(const resource_kind& kind) {
  auto noun = kind.noun(), a_noun = (noun.find_first_of("aeiou") == 0 ? "an " : "a ") + noun;
  std::vector<standard_verb> out{
      {"list", "List " + noun + "s", list_standard, naming::none, {list_format, list_columns}, false},
      {"show", "Show " + a_noun, with<find_standard, show_resource>, naming::one},
      {"create",
       "Create " + a_noun,
       with<find_standard, create_standard>,
       naming::one,
       {arg::settings, arg::description}},
      {"edit", "Edit " + a_noun + " in an editor, or from YAML on stdin", with<find_standard, edit_resource>,
       naming::one},
      {"get",
       "Print a configuration key of " + a_noun,
       with<find_standard, get_key>,
       naming::one,
       {arg::key, arg::property}},
      {"set",
       "Set configuration keys of " + a_noun,
       with<find_standard, set_keys>,
       naming::one,
       {arg::settings, arg::property}},
      {"unset",
       "Unset a configuration key of " + a_noun,
       with<find_standard, unset_key>,
       naming::one,
       {arg::key, arg::property}},
      {"rename", "Rename " + a_noun, with<find_standard, rename_resource>, naming::one, {arg::new_name}, false},
      {"delete", "Delete " + noun + "s", with_each<find_standard, delete_resource>, naming::several, {}, false}};
  if (kind.type == "storage_pool") {
    out.back().summary += ", with their entries of the trash";
    out.back().run = with_each<find_standard, delete_pool_with_trash>;
    out.back().more = {dry_run_option, plan_option};
  }
  std::erase_if(out, [&](auto& verb) { return verb.name == "rename" && !kind.renamable; });
  return out;
}

command command_of(const resource_kind& kind, const standard_verb& verb) {
  auto lineage = kind.lineage();
  auto names = name_arguments(kind);
  if (verb.names == naming::none) names.pop_back();
  std::vector<argument> arguments;
  if (names.empty()) arguments.push_back(arg::remote);
  for (size_t i = 0; i < names.size(); ++i) {
    auto help = "name of the " + lineage[i]->noun() + (i == 0 ? ", or REMOTE:NAME" : "");
    arguments.push_back({retained(names[i]).c_str(), argument::kind::required_positional, retained(help).c_str()});
  }
  if (verb.names == naming::several) arguments.back() = arg::several(arguments.back());
  arguments.insert(arguments.end(), verb.more.begin(), verb.more.end());
  if (verb.per_member && (lineage[0]->type == "network" || kind.type == "storage_pool"))
    arguments.push_back(arg::member);
  return {.name = retained(std::string{kind.command} + " " + verb.name).c_str(),
          .summary = retained(verb.summary).c_str(),
          .arguments = retained(arguments),
          .run = verb.run,
          .kind = &kind};
}

} // namespace

std::vector<command> with_standard_commands(std::span<const command> written,
                                            std::span<const resource_kind* const> kinds) {
  std::vector<command> out;
  for (auto* kind : kinds)
    for (auto& verb : verbs_of(*kind)) out.push_back(command_of(*kind, verb));
  for (auto& row : written) {
    auto same = std::ranges::find(out, std::string_view{row.name}, &command::name);
    (same == out.end() ? out.emplace_back() : *same) = row;
  }
  // Help shows the groups in the order of the hand-written table.
  auto group = [](std::string_view name) { return name.substr(0, name.find(' ')); };
  std::ranges::stable_sort(out, {}, [&](const command& row) {
    return std::ranges::find(written, group(row.name), [&](const command& each) { return group(each.name); });
  });
  return out;
}

outcome<resource> find_standard(const invocation& call) {
  return resolve_names(*call.kind, call, call.kind->lineage().size());
}

std::vector<std::string> name_arguments(const resource_kind& kind) {
  std::vector<std::string> out;
  for (auto* each : kind.lineage()) out.push_back(argument_of(*each));
  if (out.size() > 1) out.back() = "NAME";
  return out;
}

outcome<resource> find_collection(const resource_kind& kind, const invocation& call) {
  if (!kind.parent.empty()) return resolve_names(kind, call, kind.lineage().size() - 1);
  return chosen_server(call).map([&](const remote& on) {
    return resource{on, std::string{kind.collection()}, {}, {}, {}};
  });
}

} // namespace troupe

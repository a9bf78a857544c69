#include "cli/remote/aliases.hpp"

#include "cli/base/fields.hpp"
#include "cli/list/list.hpp"
#include "cli/remote/configuration.hpp"
#include "cli/remote/runs.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <set>

namespace troupe {
namespace {

/// Replaces each @ARG1@, @ARG2@, ... in `word`, and notes their numbers.
outcome<std::string> with_numbered_arguments(std::string word, std::span<const std::string> arguments,
                                             std::set<size_t>& used) {
  constexpr std::string_view start = "@ARG";
  for (size_t at = 0; (at = word.find(start, at)) != word.npos;) {
    auto end = word.find('@', at + 1);
    auto number =
        end == word.npos ? std::nullopt : parse_number<size_t>(word.substr(at + start.size(), end - at - start.size()));
    if (!number) {
      at += start.size();
      continue;
    }
    if (*number == 0 || *number > arguments.size())
      return fail(fault::invalid, "The alias needs argument " + std::to_string(*number));
    used.insert(*number - 1);
    word.replace(at, end + 1 - at, arguments[*number - 1]);
    at += arguments[*number - 1].size();
  }
  return word;
}

outcome<std::vector<std::string>> expansion_of(const std::string& target, std::span<const std::string> arguments) {
  std::vector<std::string> out, others;
  std::set<size_t> used;
  std::optional<ptrdiff_t> place;
  for (auto word : split_nonempty(target, ' ')) {
    if (word == "@ARGS@") place = std::ssize(out);
    if (word != "@ARGS@") out.push_back(TRY(with_numbered_arguments(std::string{word}, arguments, used)));
  }
  for (size_t i = 0; i < arguments.size(); ++i)
    if (!used.contains(i)) others.push_back(arguments[i]);
  out.insert(out.begin() + place.value_or(std::ssize(out)), others.begin(), others.end());
  return out;
}

outcome<std::string> target_of_alias(const client_configuration& known, const std::string& name) {
  auto all = known.aliases();
  if (!all.contains(name)) return fail(fault::not_found, "There is no alias \"" + name + '"');
  return all[name];
}

outcome<void> add_alias(client_configuration& known, const std::string& name, const std::string& target) {
  if (trimmed(name).empty() || name.starts_with('-') || trimmed(target).empty())
    return fail(fault::invalid, "An alias needs a name that is no option, and a command");
  if (known.aliases().contains(name)) return fail(fault::already_exists, "The alias \"" + name + "\" already exists");
  known.set_alias(name, target);
  return {};
}

} // namespace

outcome<std::optional<std::vector<std::string>>> expand_alias(const std::map<std::string, std::string>& aliases,
                                                              const std::vector<std::string>& words) {
  const std::string* target = nullptr;
  size_t length = 0;
  for (auto& [name, expansion] : aliases) {
    auto parts = split_nonempty(name, ' ');
    if (parts.size() <= length || parts.size() > words.size() || !std::equal(parts.begin(), parts.end(), words.begin()))
      continue;
    target = &expansion;
    length = parts.size();
  }
  if (!target) return std::nullopt;
  return TRY(expansion_of(*target, std::span{words}.subspan(length)));
}

outcome<void> run_command_alias_list(const invocation& call) {
  constexpr column columns[] = {field_column('a', "ALIAS", "alias"), field_column('t', "TARGET", "target")};
  auto known = TRY(client_configuration::load());
  auto rows = nlohmann::json::array();
  for (auto& [name, target] : known.aliases()) rows.push_back({{"alias", name}, {"target", target}});
  return print_list(call, columns, rows);
}

outcome<void> run_command_alias_add(const invocation& call) {
  return client_configuration::update(
      [&](client_configuration& known) { return add_alias(known, call.text("ALIAS"), call.text("TARGET")); });
}

outcome<void> run_command_alias_rename(const invocation& call) {
  return client_configuration::update([&](client_configuration& known) -> outcome<void> {
    TRY(add_alias(known, call.text("NAME"), TRY(target_of_alias(known, call.text("ALIAS")))));
    known.set_alias(call.text("ALIAS"), "");
    return {};
  });
}

outcome<void> run_command_alias_remove(const invocation& call) {
  return client_configuration::update([&](client_configuration& known) {
    return target_of_alias(known, call.text("ALIAS")).map([&](auto&&) { known.set_alias(call.text("ALIAS"), ""); });
  });
}

} // namespace troupe

#include "messages/event_catalog.hpp"

#include "messages/suggestion.hpp"

#include <algorithm>
#include <map>
#include <set>

namespace troupe {
namespace {

std::vector<std::string_view> catalog_words(std::string_view text, char separator) {
  std::vector<std::string_view> out;
  for (size_t at = 0; at < text.size(); at += out.back().size() + 1)
    out.push_back(text.substr(at, text.find(separator, at) - at));
  return out;
}

std::string_view verb_for(std::string_view action, std::string_view kind) {
  return action.starts_with(std::string{kind} + '-') ? action.substr(kind.size() + 1) : action;
}

/// The kind "*" has all verbs.
std::map<std::string, std::set<std::string>> list_verbs_by_kind() {
  std::map<std::string, std::set<std::string>> out{
      {"operation", {"pending", "running", "cancelling", "success", "failure", "cancelled"}},
      {"log", {"written"}},
      {"security", {"authenticated", "refused", "join-refused"}}};
  for (const auto& type : event_types())
    for (auto kind : catalog_words(type.kind, ' ')) out[std::string{kind}].emplace(verb_for(type.action, kind));
  std::set<std::string> all;
  for (const auto& [kind, verbs] : out) all.insert(verbs.begin(), verbs.end());
  out.emplace("*", std::move(all));
  return out;
}

/// Empty: it can match.
std::string why_unmatchable(std::string_view subject) {
  static const auto verbs_by_kind = list_verbs_by_kind();
  auto parts = catalog_words(subject, '.');
  parts.resize(4, ">");
  std::string kind{parts[1] == ">" ? "*" : parts[1]}, verb{parts[3]};
  auto known = verbs_by_kind.find(kind);
  if (known == verbs_by_kind.end()) {
    std::vector<std::string> kinds;
    kinds.reserve(verbs_by_kind.size());
    for (const auto& each : verbs_by_kind) kinds.push_back(each.first);
    return "there is no kind \"" + kind + '"' + suggestion(kind, kinds);
  }
  const auto& verbs = known->second;
  if (verb == "*" || verb == ">" || verbs.contains(verb)) return {};
  return (kind == "*" ? "no kind has the" : kind + " has no") + " verb \"" + verb + '"' +
         suggestion(verb, {verbs.begin(), verbs.end()});
}

} // namespace

std::vector<event_type::field> event_type::fields() const {
  std::vector<field> out;
  for (auto word : catalog_words(context, ' ')) {
    auto colon = word.find(':');
    out.push_back({word.substr(0, colon), colon == std::string_view::npos ? "string" : word.substr(colon + 1)});
  }
  return out;
}

std::string_view event_type::type_of(std::string_view name) const {
  for (auto one : fields())
    if (one.name == name) return one.type;
  return {};
}

std::string_view event_type::verb() const { return verb_for(action, kind.substr(0, kind.find(' '))); }

std::string event_type::subject() const {
  return "*." + std::string{kind.substr(0, kind.find(' '))} + ".*." + std::string{verb()};
}

const event_type* find_event_type(std::string_view action) {
  auto all = event_types();
  auto at = std::ranges::lower_bound(all, action, {}, &event_type::action);
  return at != all.end() && at->action == action ? &*at : nullptr;
}

std::vector<std::string> unmatchable_subjects(const std::vector<std::string>& subjects) {
  std::vector<std::string> out;
  for (const auto& subject : subjects)
    if (auto why = why_unmatchable(subject); !why.empty())
      out.push_back(("No event can match \"" + subject + "\", because ").append(why));
  return out;
}

} // namespace troupe

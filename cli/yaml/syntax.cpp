#include "cli/yaml/syntax.hpp"

#include <algorithm>
#include <set>

namespace troupe {
namespace {

struct unusual_space {
  std::string_view bytes, name;
};
constexpr unusual_space unusual_spaces[] = {
    {"\u00a0", "a no-break space (U+00A0)"},
    {"\u2002", "an en space (U+2002)"},
    {"\u2003", "an em space (U+2003)"},
    {"\u2007", "a figure space (U+2007)"},
    {"\u2009", "a thin space (U+2009)"},
    {"\u200b", "a zero-width space (U+200B)"},
    {"\u202f", "a narrow no-break space (U+202F)"},
    {"\u3000", "an ideographic space (U+3000)"},
};

/// The name of the unusual space that `text` starts with; empty if it starts with something else.
std::string_view leading_unusual_space(std::string_view text) {
  for (auto& each : unusual_spaces)
    if (text.starts_with(each.bytes)) return each.name;
  return {};
}

/// Describes the character of `line` that YAML does not accept as indentation or after an indicator; empty if none.
std::string misplaced_space(std::string_view line) {
  line.remove_prefix(std::min(line.size(), line.find_first_not_of(' ')));
  if (line.starts_with('\t')) return "a tab in the indentation";
  if (auto name = leading_unusual_space(line); !name.empty()) return std::string{name} + " in the indentation";
  for (auto at = line.find_first_of(":-,"); at != line.npos; at = line.find_first_of(":-,", at + 1))
    if (auto name = leading_unusual_space(line.substr(at + 1)); !name.empty())
      return std::string{name} + " after \"" + line[at] + "\"";
  return {};
}

std::vector<std::string_view> split_lines(std::string_view text) {
  std::vector<std::string_view> out;
  for (size_t begin = 0; begin < text.size();) {
    auto end = std::min(text.find('\n', begin), text.size());
    out.push_back(text.substr(begin, end - begin));
    begin = end + 1;
  }
  return out;
}

/// The parser notices a misplaced space up to a few lines later than it stands.
std::string hint_near(std::string_view text, int error_line) {
  auto lines = split_lines(text);
  for (int distance : {0, -1, -2, 1}) {
    int line = error_line + distance;
    if (line < 0 || line >= std::ssize(lines)) continue;
    if (auto found = misplaced_space(lines[static_cast<size_t>(line)]); !found.empty())
      return "; line " + std::to_string(line + 1) + " has " + found + ": use ordinary spaces";
  }
  return {};
}

bool is_plain_scalar(const YAML::Node& node) { return node.IsScalar() && node.Tag() == "?"; }

/// A quoted "<<" is an ordinary key.
bool is_merge_key(const YAML::Node& key) {
  return key.Tag() == "tag:yaml.org,2002:merge" || (is_plain_scalar(key) && key.Scalar() == "<<");
}

/// The parser takes such a space for a part of the key, and so puts the key at the wrong level without an error.
void check_indentation(const YAML::Node& key) {
  if (!is_plain_scalar(key)) return;
  if (auto name = leading_unusual_space(key.Scalar()); !name.empty())
    throw YAML::ParserException{key.Mark(), "The indentation has " + std::string{name} + ": use ordinary spaces"};
}

bool holds_node(const std::vector<YAML::Node>& nodes, const YAML::Node& node) {
  return std::any_of(nodes.begin(), nodes.end(), [&](const YAML::Node& each) { return each.is(node); });
}

/// Collects members in the order of their precedence, so that the first of each key stays.
class member_collector {
public:
  std::vector<yaml_member> members;

  void add(const YAML::Node& map) {
    std::vector<yaml_member> merges;
    for (auto member : map) {
      check_indentation(member.first);
      if (is_merge_key(member.first))
        merges.emplace_back(member.first, member.second);
      else if (keys_.insert(member.first.Scalar()).second || open_.empty())
        members.emplace_back(member.first, member.second);
    }
    open_.push_back(map);
    // As in LXD, a later merge key of one map overrides an earlier one.
    for (auto at = merges.rbegin(); at != merges.rend(); ++at) {
      auto& [key, value] = *at;
      if (value.IsSequence())
        for (auto source : value) merge(key, source);
      else
        merge(key, value);
    }
    open_.pop_back();
  }

private:
  static constexpr size_t nesting_max = 100;

  void merge(const YAML::Node& key, const YAML::Node& source) {
    if (!source.IsMap()) throw YAML::ParserException{key.Mark(), "The merge key << needs a map or a list of maps"};
    if (holds_node(open_, source)) throw YAML::ParserException{key.Mark(), "A map is merged into itself"};
    if (open_.size() > nesting_max) throw YAML::ParserException{key.Mark(), "Merge keys are nested too deeply"};
    if (holds_node(merged_, source)) return; // it adds nothing, and repeated aliases would take exponential time
    merged_.push_back(source);
    add(source);
  }

  std::set<std::string> keys_;
  std::vector<YAML::Node> open_, merged_;
};

template <class Parse>
auto parse_with_hint(std::string& text, Parse parse) {
  if (text.find('\n') == text.npos) std::replace(text.begin(), text.end(), '\r', '\n'); // as old Macs save it
  try {
    return parse(text);
  } catch (const YAML::ParserException& problem) {
    throw YAML::ParserException{problem.mark, problem.msg + hint_near(text, problem.mark.line)};
  }
}

} // namespace

std::vector<YAML::Node> load_yaml(std::string text) {
  return parse_with_hint(text, [](const std::string& all) { return YAML::LoadAll(all); });
}

YAML::Node load_first_yaml(std::string text) {
  return parse_with_hint(text, [](const std::string& all) { return YAML::Load(all); });
}

std::vector<yaml_member> yaml_members(const YAML::Node& map) {
  member_collector collector;
  collector.add(map);
  return std::move(collector.members);
}

std::string whitespace_hint(std::string_view text) {
  for (auto line : split_lines(text))
    if (auto found = misplaced_space(line); !found.empty()) return "; the text has " + found + ": use ordinary spaces";
  return {};
}

} // namespace troupe

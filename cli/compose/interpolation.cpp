#include "cli/compose/interpolation.hpp"

#include "messages/try.hpp"

namespace troupe::compose {
namespace {

constexpr int substitution_depth_max = 32;
constexpr size_t substituted_bytes_max = 1 << 20; // each line of an env file can double a value

size_t variable_name_length(std::string_view text) {
  if (text.empty() || (text[0] >= '0' && text[0] <= '9')) return 0;
  return std::min(text.size(),
                  text.find_first_not_of("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_"));
}

/// Of the brace that `text` starts with. If the braces are not balanced, it is the last one.
size_t closing_brace(std::string_view text) {
  for (size_t at = 0, open = 0; at < text.size(); ++at) {
    if (text[at] == '{') ++open;
    if (text[at] == '}' && --open == 0) return at;
  }
  return text.rfind('}');
}

tl::unexpected<error> malformed_variable() {
  return fail(fault::invalid, "A variable must look like ${NAME} or ${NAME:-DEFAULT}; write $$ for a dollar sign");
}

struct substitution {
  variables& known;
  bool has_inserted = false;

  std::string value_of(const std::string& name) {
    auto at = known.values.find(name);
    (at == known.values.end() ? known.missing : known.used).insert(name);
    if (at == known.values.end()) return "";
    has_inserted = true;
    return at->second;
  }

  outcome<std::string> braced(std::string_view inside, int depth) {
    std::string name{inside.substr(0, variable_name_length(inside))};
    if (name.empty()) return malformed_variable();
    inside.remove_prefix(name.size());
    if (inside.empty()) return value_of(name);
    bool needs_text = inside.starts_with(':');
    if (needs_text) inside.remove_prefix(1);
    if (inside.find_first_of("-+?") != 0) return malformed_variable();
    bool is_set = known.values.contains(name) && !(needs_text && known.values.at(name).empty());
    if (inside[0] == '+') return expand(is_set ? inside.substr(1) : "", depth + 1);
    if (is_set) return value_of(name);
    auto other = TRY(expand(inside.substr(1), depth + 1));
    if (inside[0] == '-') return other;
    return fail(fault::invalid, "The variable " + name + " needs a value" + (other.empty() ? "" : ": " + other));
  }

  /// Consumes what follows a dollar sign.
  outcome<std::string> reference(std::string_view& rest, int depth) {
    auto text = rest;
    if (text.starts_with('{')) {
      auto end = closing_brace(text);
      if (end == text.npos) return malformed_variable();
      rest.remove_prefix(end + 1);
      return braced(text.substr(1, end - 1), depth);
    }
    auto length = variable_name_length(text);
    rest.remove_prefix(text.starts_with('$') ? 1 : length);
    return length == 0 ? "$" : value_of(std::string{text.substr(0, length)});
  }

  outcome<std::string> expand(std::string_view text, int depth) {
    if (depth > substitution_depth_max) return fail(fault::invalid, "Variables are nested too deeply");
    std::string out;
    for (auto at = text.find('$'); at != text.npos; at = text.find('$')) {
      out += text.substr(0, at);
      text.remove_prefix(at + 1);
      out += TRY(reference(text, depth));
      if (out.size() > substituted_bytes_max) return fail(fault::too_large, "The value is longer than 1 MiB");
    }
    return out.append(text);
  }
};

} // namespace

outcome<std::string> interpolate(std::string_view text, variables& known) {
  substitution run{known};
  auto out = TRY(run.expand(text, 0));
  if (run.has_inserted) known.results.insert(out);
  return out;
}

} // namespace troupe::compose

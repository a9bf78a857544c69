#include "cli/usage/parser.hpp"

#include "cli/usage/empty_names.hpp"
#include "messages/suggestion.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <iterator>
#include <sstream>

namespace troupe {

using kind = argument::kind;

namespace {

constexpr argument common[] = {
    {"--dir", kind::text, "state directory of the local daemon (or TROUPE_DIR); overrides the default remote"},
    {"--project", kind::text, "project to use (default: the remote's)"},
    {"-q,--quiet", kind::flag, "show no progress or status messages"},
    {"-h,--help", kind::flag, "show this help"},
};
constexpr argument version_option{"--version", kind::flag, "print the client's version"};

std::vector<std::string> choices_of(const char* list) {
  std::istringstream in{list};
  return {std::istream_iterator<std::string>{in}, {}};
}

bool is_number(std::string_view text) {
  if (text.starts_with('-')) text.remove_prefix(1);
  constexpr size_t digits_max = 18;
  return !text.empty() && text.size() <= digits_max && text.find_first_not_of("0123456789") == text.npos;
}

/// One pass over the words: options wherever they stand, and the rest in the order of the command's arguments.
class reader {
public:
  explicit reader(const std::vector<std::string>& words) : words_{words} {}

  parsed_line read() {
    while (at_ < words_.size() && out_.problem.empty() && !out_.wants_help && !out_.wants_version) next();
    if (out_.at.row) out_.next = next_positional();
    if (out_.problem.empty() && !out_.wants_help && out_.at.row) want_all();
    if (!out_.wants_help && out_.at.row) refuse_empty_names();
    return std::move(out_);
  }

private:
  void next() {
    auto& word = words_[at_++];
    if (!only_words_ && word == "--") {
      only_words_ = true;
      if (!rest_begun_ && command_follows()) take_rest();
    } else if (!only_words_ && word.size() > 1 && word[0] == '-') {
      take_option(word);
    } else if (positionals_ == 0 && !only_words_ && go_down(out_.at, word)) {
      if (out_.at.row) begin_command();
    } else if (!out_.at.row) {
      refuse_word(word);
    } else {
      take_positional(word);
    }
  }

  void refuse_word(const std::string& word) {
    out_.unknown_command = word;
    std::vector<std::string> known;
    for (auto& each : words_below(out_.at.path)) known.push_back(each.word);
    out_.problem =
        "Unknown command \"" + (out_.at.path.empty() ? "" : out_.at.path + " ") + word + "\"" + suggestion(word, known);
  }

  void begin_command() {
    out_.call.usual = out_.at.row->usual;
    out_.call.kind = out_.at.row->kind;
    for (auto& each : out_.at.row->arguments)
      if (auto& value = out_.call.values[long_name(each)]; value.empty()) value = each.fallback;
  }

  const argument* find_option(const std::string& name) const {
    auto is = [&](const argument& each) {
      return is_option(each) && (long_name(each) == name || short_name(each) == name);
    };
    if (out_.at.row)
      for (auto& each : out_.at.row->arguments)
        if (is(each)) return &each;
    for (auto& each : common)
      if (is(each)) return &each;
    return out_.at.path.empty() && is(version_option) ? &version_option : nullptr;
  }

  void take_option(const std::string& word) {
    bool is_long = word[1] == '-';
    auto equals = is_long ? word.find('=') : std::string::npos;
    auto name = is_long ? word.substr(0, equals) : word.substr(0, 2);
    auto* option = find_option(name);
    if (!option) return refuse_option(name);
    bool has_value = is_long ? equals != std::string::npos : word.size() > 2;
    auto value = !has_value ? "" : is_long ? word.substr(equals + 1) : word.substr(word[2] == '=' ? 3 : 2);
    if (takes_value(*option)) {
      if (!has_value && at_ == words_.size()) {
        out_.unfinished = option;
        return refuse(name + " needs a value");
      }
      return set(*option, has_value ? value : words_[at_++]);
    }
    if (is_long && has_value && value != "true" && value != "false")
      return *option->choices ? set(*option, value) : refuse(name + " takes no value");
    if (!is_long && has_value) { // "-rp" is "-r -p"
      set(*option, "true");
      return take_option("-" + word.substr(2));
    }
    set(*option, value == "false" ? "" : "true");
  }

  void set(const argument& option, const std::string& value) {
    auto name = long_name(option);
    if (name == "--help") out_.wants_help = true;
    if (name == "--version") out_.wants_version = true;
    if (takes_value(option) || (!value.empty() && value != "true")) check_choice(option, name, value);
    if (option.what == kind::number && !value.empty() && !is_number(value))
      refuse(name + " must be a whole number, not \"" + value + "\"");
    // A later value overrides an earlier one, but a file that is dropped would be missing from the result.
    if (name == "--file" && !out_.call.values[name].empty() && out_.call.values[name] != value)
      refuse("--file can be given only once");
    if (name == "--plan" && value.empty()) refuse("--plan is empty"); // an unset variable must not lift the guard
    if (takes_value(option) && value.empty()) empty_.emplace_back(&option, 0);
    if (option.what == kind::texts)
      out_.call.lists[name].push_back(value);
    else if (option.what == kind::text_list && !value.empty() && out_.call.flag(name))
      out_.call.values[name] += ',' + value;
    else
      out_.call.values[name] = value;
  }

  void check_choice(const argument& each, const std::string& name, const std::string& value) {
    auto choices = choices_of(each.choices);
    if (choices.empty() || std::find(choices.begin(), choices.end(), value) != choices.end()) return;
    refuse(name + " cannot be \"" + value + "\": choose one of " + joined(choices, ", "));
  }

  void refuse_option(const std::string& name) {
    std::vector<std::string> known;
    auto add = [&](const argument& each) {
      if (is_option(each)) known.push_back(long_name(each));
    };
    if (out_.at.row) std::for_each(out_.at.row->arguments.begin(), out_.at.row->arguments.end(), add);
    std::for_each(std::begin(common), std::end(common), add);
    refuse("Unknown option " + name + suggestion(name, known));
  }

  /// The positional that comes next; null if all are there.
  const argument* next_positional() const {
    size_t left = positionals_;
    for (auto& each : out_.at.row->arguments) {
      if (is_option(each)) continue;
      if (each.what == kind::words || each.what == kind::required_words || each.what == kind::command_line)
        return &each;
      if (left-- == 0) return &each;
    }
    return nullptr;
  }

  bool command_follows() const {
    if (!out_.at.row) return false;
    auto* next = next_positional();
    return next && next->what == kind::command_line;
  }

  void take_rest() {
    rest_begun_ = true;
    out_.call.words.insert(out_.call.words.end(), words_.begin() + static_cast<std::ptrdiff_t>(at_), words_.end());
    at_ = words_.size();
  }

  void take_positional(const std::string& word) {
    auto* next = next_positional();
    if (!next) return refuse("\"" + word + "\" is an unexpected argument");
    ++positionals_;
    if (word.empty()) empty_.emplace_back(next, out_.call.words.size());
    if (next->what == kind::command_line) {
      --at_;
      return take_rest();
    }
    if (next->what == kind::words || next->what == kind::required_words) return out_.call.words.push_back(word);
    check_choice(*next, next->name, word);
    out_.call.values[next->name] = word;
  }

  void want_all() {
    size_t left = positionals_;
    for (auto& each : out_.at.row->arguments) {
      auto name = long_name(each);
      bool wanted = each.what == kind::required_text && out_.call.text(name).empty();
      if (each.what == kind::required_words || (each.what == kind::command_line && !*each.fallback))
        wanted = out_.call.words.empty();
      if (!is_option(each) && each.what != kind::required_words && each.what != kind::command_line) {
        wanted = each.what == kind::required_positional && left == 0;
        if (left > 0) --left;
      }
      if (wanted) return refuse(name + " is missing: " + each.help);
    }
  }

  void refuse_empty_names() {
    for (auto [typed, position] : empty_) {
      auto name = long_name(*typed);
      bool is_overridden = is_option(*typed) && out_.call.flag(name);
      if (!is_overridden && !may_be_empty(*out_.at.row, out_.call, *typed, position))
        refuse(name + " is empty: " + typed->help);
    }
  }

  void refuse(std::string why) {
    if (out_.problem.empty()) out_.problem = std::move(why);
  }

  const std::vector<std::string>& words_;
  size_t at_ = 0, positionals_ = 0;
  bool only_words_ = false, rest_begun_ = false;
  std::vector<std::pair<const argument*, size_t>> empty_; // typed as an empty word, with its place among the words
  parsed_line out_;
};

} // namespace

parsed_line parse_line(const std::vector<std::string>& words) { return reader{words}.read(); }

std::span<const argument> common_options() { return common; }

std::vector<argument> common_options_of(const command& row) {
  std::vector<argument> out;
  for (auto& option : common)
    if (std::none_of(row.arguments.begin(), row.arguments.end(),
                     [&](const argument& own) { return long_name(own) == long_name(option); }))
      out.push_back(option);
  return out;
}

std::string long_name(const argument& option) {
  std::string name = option.name;
  return name.substr(name.rfind(',') + 1); // npos + 1 is 0
}

std::string short_name(const argument& option) {
  std::string name = option.name;
  auto comma = name.find(',');
  return comma == std::string::npos ? "" : name.substr(0, comma);
}

bool is_option(const argument& each) { return each.name[0] == '-'; }

bool takes_value(const argument& option) { return option.what != kind::flag; }

} // namespace troupe

#include "cli/usage/empty_names.hpp"

#include "messages/config_key.hpp"

namespace troupe {
namespace {

/// The last words of the commands that change nothing, and of those that only add something. A mistaken default does
/// no harm there, and scripts pass options such as --project "$PROJECT" to them.
constexpr std::string_view reading_verbs =
    "actors audit browse convert describe diff doctor explain export follow get get-property health help history id "
    "info list list-leases list-tokens logs monitor pull query shares show show-log status top trace usage version "
    "wait waitready what-if";
constexpr std::string_view adding_verbs =
    "add attach attach-profile build copy create enable form import init join launch publish snapshot start";

/// The options that select something, or restrict a command to it.
constexpr std::string_view selecting_options =
    "--alias --at --destination-target --dir --file --from --group --groups --host --id --member --name --pool "
    "--profile --project --replace --server --storage --target --target-project --user";

/// The positionals that hold values. PROFILES and GROUPS are whole lists, of which an empty one is the way to say none.
constexpr std::string_view value_positionals = "ARGUMENTS FIELDS GROUPS PROFILES SETTINGS VALUE";
constexpr std::string_view omissible_when_reading = "COMMAND FILTER FILTERS INTERFACE PATH PORT REMOTE TARGET";

} // namespace

bool may_be_empty(const command& row, const invocation& call, const argument& typed, size_t position) {
  std::string_view path = row.name, spellings = typed.name;
  auto verb = path.substr(path.rfind(' ') + 1), name = spellings.substr(spellings.rfind(',') + 1);
  bool reads = has_word(reading_verbs, verb);
  bool only_adds = has_word(adding_verbs, verb) && !call.flag("--refresh") && !call.flag("--reuse");
  if (name.starts_with('-')) return reads || only_adds || !has_word(selecting_options, name);
  if (typed.what == argument::kind::command_line || has_word(value_positionals, name)) return true;
  if (name == "WORDS") return position > 0; // [INSTANCE] KEY [VALUE]
  if (typed.what == argument::kind::required_positional || typed.what == argument::kind::required_words) return false;
  return only_adds || (reads && has_word(omissible_when_reading, name));
}

} // namespace troupe

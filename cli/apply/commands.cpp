#include "cli/apply/commands.hpp"

#include "cli/resources/arguments.hpp"

namespace troupe {
namespace {

using enum argument::kind;

constexpr argument document_file{"-f,--file", required_text, "YAML or JSON file; - for stdin"};
constexpr argument prune_flag{"--prune", flag, "delete what this document has managed and no longer lists"};
constexpr argument yes_flag{"-y,--yes", flag, "do not ask before instances or volumes are deleted"};
constexpr argument plan_format{"--format", text, "text or json", "text", "text json"};

constexpr argument apply_arguments[] = {arg::remote, document_file, prune_flag, yes_flag};
constexpr argument diff_arguments[] = {
    arg::remote, document_file, prune_flag, plan_format, {"--exit-code", flag, "exit with 3 if there are differences"}};
constexpr argument document_export_arguments[] = {
    arg::remote, {"--all-projects", flag, "the resources of all projects"}, {"--name", text, "name of the document"}};
constexpr argument revert_arguments[] = {
    {"EVENT", required_positional, "number from `troupe history`, or a cursor; also after REMOTE:"},
    {"--dry-run", flag, "only show the plan"},
    {"--force", flag, "overwrite values that have changed since the event; accept an incomplete revert"},
    yes_flag,
    plan_format};

constexpr command apply_table[] = {
    {"apply", "Create and change resources to match a YAML document: all of them, or none", apply_arguments, run_apply,
     "    troupe apply diff -f shop.yaml\n    troupe apply -f shop.yaml --prune\n"},
    {"apply diff", "Show what `apply` would change, and what has drifted", diff_arguments, run_apply_diff},
    {"apply export", "Print the existing resources as a document for `apply`", document_export_arguments,
     run_apply_export},
    {"revert", "Undo the change that an event of the history records", revert_arguments, run_revert,
     "    troupe history web\n    troupe revert 412 --dry-run\n"},
};

} // namespace

std::span<const command> apply_commands() noexcept { return apply_table; }

} // namespace troupe

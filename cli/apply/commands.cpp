#include "cli/apply/commands.hpp"

#include "cli/list/list.hpp"
#include "cli/resources/arguments.hpp"
#include "cli/tasks/dry_run.hpp"

namespace troupe {
namespace {

using enum argument::kind;

constexpr argument document_file{"-f,--file", texts,
                                 "YAML or JSON file, a directory of them, or a Compose file; - for stdin"};
constexpr argument prune_flag{"--prune", flag, "delete what this document has managed and no longer lists"};
constexpr argument yes_flag{"-y,--yes", flag, "do not ask before instances or volumes are deleted"};
constexpr argument force_revert{"--force", flag,
                                "overwrite values that have changed since the event; accept an incomplete revert"};
constexpr argument document_name{"DOCUMENT", required_positional, "name of the document"};
constexpr argument plan_format{"--format", text, "text or json", "text", "text json"};
constexpr argument stack_name{"--name", text, "Compose: name of the stack (default: from the file, or its directory)"};
constexpr argument stack_env_file{"--env-file", texts,
                                  "Compose: file of variables (default: .env beside the first file)"};
constexpr argument stack_profile{"--profile", texts, "Compose: also run the services of this Compose profile"};
constexpr argument adopt_flag{"--adopt", flag, "Compose: take over existing instances that have the services' names"};
constexpr argument ignore_unsupported{"--ignore-unsupported", flag, "Compose: continue without the unsupported keys"};

constexpr argument convert_arguments[] = {arg::remote,    document_file, stack_name,
                                          stack_env_file, stack_profile, ignore_unsupported};
constexpr argument apply_arguments[] = {arg::remote, document_file, prune_flag,     yes_flag,      plan_option,
                                        adopt_flag,  stack_name,    stack_env_file, stack_profile, ignore_unsupported};
constexpr argument diff_arguments[] = {arg::remote,
                                       document_file,
                                       prune_flag,
                                       plan_format,
                                       {"--exit-code", flag, "exit with 3 if there are differences"},
                                       adopt_flag,
                                       stack_name,
                                       stack_env_file,
                                       stack_profile,
                                       ignore_unsupported};
constexpr argument document_export_arguments[] = {
    arg::remote,
    {"--all-projects", flag, "the resources of all projects"},
    {"--name", text, "name of the document"},
    {"--targets", flag, "include the cluster members of instances and volumes"}};
constexpr argument revert_arguments[] = {
    {"EVENT", required_positional, "number from `troupe history`, or a cursor; also after REMOTE:"},
    {"--dry-run", flag, "only show the plan"},
    force_revert,
    yes_flag,
    plan_format,
    plan_option};
constexpr argument document_list_arguments[] = {arg::remote, list_format, list_columns};
constexpr argument document_show_arguments[] = {
    document_name, plan_format, {"--exit-code", flag, "exit with 3 if something has drifted"}};
constexpr argument document_release_arguments[] = {
    document_name,
    {"URL", words, "resources as `document show` names them (default: all, and the document is forgotten)"}};
constexpr argument document_revert_arguments[] = {document_name, dry_run_option, force_revert,
                                                  yes_flag,      plan_format,    plan_option};
constexpr argument id_arguments[] = {{"NAME", positional, "name, TYPE/NAME or ID (default: all resources)"},
                                     {"--all-projects", flag, "the resources of all projects"},
                                     list_format,
                                     list_columns};
constexpr argument erase_history_arguments[] = {arg::remote};

constexpr command apply_table[] = {
    {"apply", "Create and change resources to match a YAML document: all of them, or none", apply_arguments, run_apply,
     "    troupe apply diff -f shop.yaml\n    troupe apply -f shop.yaml --prune\n    troupe apply -f compose.yaml\n"},
    {"apply convert", "Print Compose files as a document for `apply`", convert_arguments, run_apply_convert},
    {"apply diff", "Show what `apply` would change, and what has drifted", diff_arguments, run_apply_diff},
    {"apply export", "Print the existing resources as a document for `apply`", document_export_arguments,
     run_apply_export},
    {"revert", "Undo the change that an event of the history records", revert_arguments, run_revert,
     "    troupe history web\n    troupe revert 412 --dry-run\n"},
    {"document list", "List the applied documents", document_list_arguments, run_document_list},
    {"document show", "Show the resources of a document, and what has drifted", document_show_arguments,
     run_document_show},
    {"document release", "Keep resources, and take them out of a document's management", document_release_arguments,
     run_document_release},
    {"document revert", "Undo the last apply of a document", document_revert_arguments, run_document_revert},
    {"id", "Show the IDs and versions of resources", id_arguments, run_id},
    {"erase-history", "Erase a value, read from stdin, from all events and operations", erase_history_arguments,
     run_erase_history},
};

} // namespace

std::span<const command> apply_commands() noexcept { return apply_table; }

} // namespace troupe

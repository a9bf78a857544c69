#pragma once

#include "cli/base/command.hpp"

namespace troupe {

std::span<const command> apply_commands() noexcept;

outcome<void> run_apply(const invocation& call);
outcome<void> run_apply_diff(const invocation& call);
outcome<void> run_apply_convert(const invocation& call);
outcome<void> run_apply_export(const invocation& call);
outcome<void> run_revert(const invocation& call);
outcome<void> run_document_list(const invocation& call);
outcome<void> run_document_show(const invocation& call);
outcome<void> run_document_release(const invocation& call);
outcome<void> run_document_revert(const invocation& call);
outcome<void> run_id(const invocation& call);
outcome<void> run_erase_history(const invocation& call);

} // namespace troupe

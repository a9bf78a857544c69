#pragma once

#include "cli/base/command.hpp"

namespace troupe {

std::span<const command> remote_commands() noexcept; // commands.cpp

outcome<void> run_remote_add(const invocation& call); // run_add.cpp
outcome<void> run_remote_login(const invocation& call);
outcome<void> run_remote_list(const invocation& call);
outcome<void> run_remote_remove(const invocation& call);
outcome<void> run_remote_rename(const invocation& call);
outcome<void> run_remote_switch(const invocation& call);
outcome<void> run_remote_default(const invocation& call);
outcome<void> run_remote_set_url(const invocation& call);

outcome<void> run_command_alias_list(const invocation& call); // aliases.cpp
outcome<void> run_command_alias_add(const invocation& call);
outcome<void> run_command_alias_rename(const invocation& call);
outcome<void> run_command_alias_remove(const invocation& call);

} // namespace troupe

#pragma once

#include "messages/config_key.hpp"
#include "messages/error.hpp"

#include <string>
#include <vector>

namespace troupe {

// Runs the program `lvm`, and reads its reports.

/// It lacks --devices, --devicesfile and --setautoactivation.
bool is_old_lvm();
/// All other commands refuse to write the metadata of a partial group. These would mark the unseen disks as missing.
bool may_write_partial_group(const std::vector<std::string>& words);

/// `words`: a command and its arguments. It sees only `disks`, or all disks of the host if that is empty.
outcome<std::string> run_lvm(std::vector<std::string> words, const std::vector<std::string>& disks, int lock = -1,
                             bool is_degraded = false);

/// The words of `pvs`, `vgs` or `lvs` with these fields. `argument` may be empty.
std::vector<std::string> lvm_report(const char* command, const char* fields, const std::string& argument);
/// `kind`: "pv", "vg" or "lv".
outcome<std::vector<config_map>> lvm_rows(const outcome<std::string>& printed, const char* kind);

} // namespace troupe

#include "backends/storage/lvm/lvm_program.hpp"

#include "backends/host/program_versions.hpp"
#include "backends/storage/run_program.hpp"
#include "messages/json_text.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

// Guests' disks are never scanned. The daemon enlarges thin pools itself, and an archive of each change would pile up.
// A discard could undo the clearing of extents. A RAID volume must not be activated without a disk that is only hidden.
std::string lvm_settings(const std::string& filter, bool is_degraded) {
  return "devices{scan_lvs=0 issue_discards=0" + filter +
         "} backup{archive=0} activation{monitoring=0 thin_pool_autoextend_threshold=100 error_when_full=0 "
         "activation_mode=\"" +
         (is_degraded ? "degraded" : "complete") + "\"}";
}

std::string filter_of(const std::vector<std::string>& disks) {
  std::string out = " hints=\"none\" filter=[";
  for (const auto& disk : disks) {
    out += "\"a|^";
    for (char c : disk)
      out +=
          std::string_view{".+*?(){}$"}.find(c) == std::string_view::npos ? std::string{c} : std::string{'[', c, ']'};
    out += "$|\",";
  }
  return out + "\"r|.*|\"]";
}

// Some notices are printed in the middle of a report even in silent mode, such as "Retrying metadata scan." when
// another command is writing.
std::string without_notices(std::string_view printed) {
  auto lines = split_nonempty(printed, '\n');
  std::erase_if(lines, [](auto line) { return trimmed(line).find_first_of("{}[],\"") != 0; });
  return joined(lines, "\n");
}

} // namespace

bool is_old_lvm() { return is_older(version_of_program("lvm"), "2.03.12"); }

bool may_write_partial_group(const std::vector<std::string>& words) {
  auto only_activates = [](auto& word) { return word == "--activate" || word == "--refresh"; };
  return has_word("lvremove lvchange vgremove vgchange", words.front()) && std::ranges::none_of(words, only_activates);
}

// Only the notices tell whether a command with a selection has changed something.
outcome<std::string> run_lvm(std::vector<std::string> words, const std::vector<std::string>& disks, int lock,
                             bool is_degraded) {
  auto settings = lvm_settings(is_old_lvm() && !disks.empty() ? filter_of(disks) : "", is_degraded) +
                  (may_write_partial_group(words) ? " log{silent=0}" : " log{silent=1}");
  words.insert(words.begin() + 1, {"--config", settings});
  if (!is_old_lvm())
    words.insert(words.begin() + 1, {disks.empty() ? "--devicesfile" : "--devices", joined(disks, ",")});
  words.insert(words.begin(), "lvm");
  return run_program(std::move(words), {lock});
}

std::vector<std::string> lvm_report(const char* command, const char* fields, const std::string& argument) {
  std::vector<std::string> words{command, "--reportformat", "json", "--units", "b", "--nosuffix", "-o", fields};
  if (!argument.empty()) words.push_back(argument);
  return words;
}

outcome<std::vector<config_map>> lvm_rows(const outcome<std::string>& printed, const char* kind) try {
  if (!printed) return tl::unexpected{printed.error()};
  return parse_json(without_notices(*printed)).at("report").at(0).at(kind).get<std::vector<config_map>>();
} catch (const nlohmann::json::exception& problem) {
  return fail(fault::backend_failed, std::string{"The report of LVM cannot be parsed: "} + problem.what());
}

} // namespace troupe

#include "backends/image/archives.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>
#include <optional>
#include <sstream>

namespace troupe {
namespace {

struct compressor_row {
  std::string_view name, algorithm;
  int most; // the highest level; 0: there is none to choose
};
constexpr compressor_row compressors[] = {
    {"none", "none", 0},    {"gzip", "gzip", 9},    {"pigz", "gzip", 9},   {"bzip2", "bzip2", 9},
    {"pbzip2", "bzip2", 9}, {"lbzip2", "bzip2", 9}, {"lzma", "lzma", 9},   {"xz", "xz", 9},
    {"pixz", "xz", 9},      {"zstd", "zstd", 19},   {"pzstd", "zstd", 19}, {"zstdmt", "zstd", 19},
};

// These options tune how the program works. They are accepted and have no effect; the format is the same.
constexpr std::string_view tuning_flags[] = {"-c",        "--stdout", "-q",        "--quiet",     "-n",
                                             "--no-name", "-e",       "--extreme", "--rsyncable", "--ultra",
                                             "--long",    "--adapt",  "-f",        "--force",     "--single-thread"};
constexpr std::string_view tuning_numbers[] = {"-T", "--threads", "-p", "--processes", "--long"};

std::optional<int> whole_number(std::string_view text) {
  auto number = parse_number<int>(text);
  return number >= 0 ? number : std::nullopt;
}

// "-19", "--best"; also "-9e" and "-0" of xz, for which level 1 stands in.
std::optional<int> level_in_option(std::string_view option, const compressor_row& row) {
  if (option == "--fast" || (option == "-0" && row.algorithm == "xz")) return 1;
  if (option == "--best") return row.most;
  if (option.ends_with('e')) option.remove_suffix(1);
  return option.starts_with('-') ? whole_number(option.substr(1)) : std::nullopt;
}

// The number of an option may be the next word, which is then taken from `rest`.
bool skip_tuning(std::string_view option, std::istream& rest) {
  if (std::find(std::begin(tuning_flags), std::end(tuning_flags), option) != std::end(tuning_flags)) return true;
  for (auto name : tuning_numbers) {
    if (!option.starts_with(name)) continue;
    std::string value{option.substr(name.size())};
    if (value.empty()) rest >> value;
    return whole_number(std::string_view{value}.substr(value.starts_with('=') ? 1 : 0)).has_value();
  }
  return false;
}

} // namespace

outcome<compression> parse_compression(std::string_view text) {
  auto invalid = [&](const std::string& why) {
    return fail(fault::invalid, '"' + std::string{text.substr(0, 200)} + "\" is not a valid compression: " + why);
  };
  std::istringstream words{std::string{text}};
  std::string first;
  words >> first;
  if (first == "squashfs") return fail(fault::unsupported, "Compression \"squashfs\" is not supported yet");
  auto dash = first.find('-');
  auto row = std::find_if(std::begin(compressors), std::end(compressors),
                          [name = first.substr(0, dash)](auto& each) { return each.name == name; });
  if (row == std::end(compressors))
    return invalid("use none, gzip, bzip2, lzma, xz or zstd, optionally with a level as in \"zstd-19\"");
  std::optional<int> level;
  if (dash != first.npos) level = whole_number(first.substr(dash + 1)).value_or(0);
  for (std::string option; words >> option;) {
    if (auto said = level_in_option(option, *row))
      level = said;
    else if (!skip_tuning(option, words))
      return invalid("option \"" + option.substr(0, 50) + "\" is not supported");
  }
  if (level && (*level < 1 || *level > row->most))
    return invalid(row->most == 0 ? "it has no levels" : "its levels are 1 to " + std::to_string(row->most));
  return compression{std::string{row->algorithm}, level.value_or(0)};
}

} // namespace troupe

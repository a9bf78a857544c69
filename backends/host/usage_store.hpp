#pragma once

#include "messages/error.hpp"
#include "messages/unique_fd.hpp"

#include <array>
#include <cstdint>
#include <map>
#include <mutex>
#include <set>
#include <span>
#include <string>
#include <vector>

namespace troupe {

struct usage_range {
  std::string_view name;
  uint32_t step, points; // seconds; how many steps are kept
};
inline constexpr usage_range usage_ranges[] = {
    {"hour", 60, 60}, {"day", 300, 288}, {"week", 1800, 336}, {"year", 86400, 365}};

using usage_values = std::array<float, 6>;
struct usage_point {
  int64_t time = 0; // the start of its step, in seconds
  usage_values means = {};
};

/// Rings of means for named series, in files of a fixed size. A file has a page for each step of each range, with a
/// cell for each of 128 series. A sample of all series thus changes four pages per file. Nothing is synced: a power
/// cut can lose the last samples. Thread-safe; the calls block.
class usage_store {
public:
  static constexpr size_t series_per_file = 128, cell_bytes = 32;

  explicit usage_store(std::string directory) : directory_{std::move(directory)} {}

  /// Adds to the means of the steps that contain `time`. Series that are not in `existing` are forgotten.
  outcome<void> add(int64_t time, const std::map<std::string, usage_values>& samples,
                    const std::set<std::string>& existing);
  /// The points of the range that ends with the step of `now`, oldest first.
  outcome<std::vector<usage_point>> read(const std::string& series, const usage_range& range, int64_t now);

private:
  outcome<void> load_columns();
  outcome<void> assign_columns(const std::map<std::string, usage_values>& samples,
                               const std::set<std::string>& existing);
  std::string file_path(size_t file) const { return directory_ + '/' + std::to_string(file); }

  const std::string directory_;
  std::mutex lock_;
  bool is_loaded_ = false;
  std::vector<std::string> columns_; // the series of each; empty: it is free
  std::map<std::string, size_t> by_name_;
};

} // namespace troupe

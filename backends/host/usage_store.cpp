#include "backends/host/usage_store.hpp"

#include "backends/host/replace_file.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <sys/stat.h>

namespace troupe {
namespace {

struct usage_cell {
  uint32_t tag = 0; // of the series and the step, so that no cell has to be cleared for its next use
  uint32_t samples = 0;
  usage_values means = {};
};
static_assert(sizeof(usage_cell) == usage_store::cell_bytes);
using usage_page = std::array<usage_cell, usage_store::series_per_file>;

// FNV-1a. The files depend on it.
uint32_t usage_tag(std::string_view series, int64_t step_number) {
  uint32_t hash = 2166136261;
  for (char c : series) hash = (hash ^ static_cast<unsigned char>(c)) * 16777619;
  return hash + static_cast<uint32_t>(step_number);
}

uint64_t page_offset(const usage_range& range, int64_t step_number) {
  uint64_t page = static_cast<uint64_t>(step_number) % range.points;
  for (const auto* before = usage_ranges; before->name != range.name; ++before) page += before->points;
  return page * sizeof(usage_page);
}

/// What is beyond the end of the file stays zero.
outcome<void> read_cells(const unique_fd& file, void* into, size_t bytes, uint64_t offset) {
  if (::pread(file.get(), into, bytes, static_cast<off_t>(offset)) >= 0) return {};
  return fail_errno(errno, "Cannot read the usage history");
}

void add_sample(usage_cell& cell, uint32_t tag, const usage_values& sample) {
  if (cell.tag != tag) cell = {tag};
  ++cell.samples;
  for (size_t i = 0; i < sample.size(); ++i)
    cell.means[i] += (sample[i] - cell.means[i]) / static_cast<float>(cell.samples);
}

} // namespace

outcome<void> usage_store::load_columns() {
  if (is_loaded_) return {};
  auto lines = read_whole_file(directory_ + "/series");
  if (!lines && lines.error().code != fault::not_found) return tl::unexpected{lines.error()};
  auto text = lines.value_or("");
  for (auto name : split(text, '\n')) {
    if (!name.empty()) by_name_.emplace(name, columns_.size());
    columns_.emplace_back(name);
  }
  is_loaded_ = true;
  return {};
}

outcome<void> usage_store::assign_columns(const std::map<std::string, usage_values>& samples,
                                          const std::set<std::string>& existing) {
  auto wanted = columns_;
  for (auto& name : wanted)
    if (!existing.contains(name) && !samples.contains(name)) name.clear();
  for (size_t free = 0; const auto& [name, _] : samples) {
    if (by_name_.contains(name)) continue;
    while (free < wanted.size() && !wanted[free].empty()) ++free;
    wanted.resize(std::max(wanted.size(), free + 1));
    wanted[free] = name;
  }
  while (!wanted.empty() && wanted.back().empty()) wanted.pop_back();
  if (wanted == columns_) return {};
  ::mkdir(directory_.c_str(), 0700);
  TRY(replace_file(directory_ + "/series", joined(wanted, "\n")));
  for (auto file = (wanted.size() + series_per_file - 1) / series_per_file; file * series_per_file < columns_.size();
       ++file)
    ::unlink(file_path(file).c_str());
  columns_ = std::move(wanted);
  by_name_.clear();
  for (size_t i = 0; i < columns_.size(); ++i)
    if (!columns_[i].empty()) by_name_.emplace(columns_[i], i);
  return {};
}

outcome<void> usage_store::add(int64_t time, const std::map<std::string, usage_values>& samples,
                               const std::set<std::string>& existing) {
  std::lock_guard guard{lock_};
  TRY(load_columns());
  TRY(assign_columns(samples, existing));
  for (size_t first = 0; first < columns_.size(); first += series_per_file) {
    auto file = TRY(open_path(file_path(first / series_per_file), O_RDWR | O_CREAT));
    for (const auto& range : usage_ranges) {
      auto number = time / range.step;
      usage_page page{};
      TRY(read_cells(file, page.data(), sizeof page, page_offset(range, number)));
      for (size_t i = first; i < std::min(columns_.size(), first + series_per_file); ++i)
        if (auto at = samples.find(columns_[i]); at != samples.end())
          add_sample(page[i - first], usage_tag(at->first, number), at->second);
      TRY(write_all(file.get(), {reinterpret_cast<const char*>(page.data()), sizeof page}, "the usage history",
                    page_offset(range, number)));
    }
  }
  return {};
}

outcome<std::vector<usage_point>> usage_store::read(const std::string& series, const usage_range& range, int64_t now) {
  std::lock_guard guard{lock_};
  TRY(load_columns());
  std::vector<usage_point> out;
  auto at = by_name_.find(series);
  if (at == by_name_.end()) return out;
  auto file = open_path(file_path(at->second / series_per_file), O_RDONLY);
  if (!file)
    return file.error().code == fault::not_found ? outcome<std::vector<usage_point>>{} : tl::unexpected{file.error()};
  for (int64_t last = now / range.step, number = std::max<int64_t>(last + 1 - range.points, 0); number <= last;
       ++number) {
    usage_cell cell;
    TRY(read_cells(*file, &cell, sizeof cell, page_offset(range, number) + at->second % series_per_file * sizeof cell));
    if (cell.samples > 0 && cell.tag == usage_tag(series, number)) out.push_back({number * range.step, cell.means});
  }
  return out;
}

} // namespace troupe

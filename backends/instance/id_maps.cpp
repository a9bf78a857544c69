#include "backends/instance/id_maps.hpp"

#include "runtime/base/text.hpp"

#include <algorithm>
#include <cstdio>
#include <sstream>
#include <vector>

namespace troupe {
namespace {

constexpr size_t extents_max = 340; // of the kernel

struct extent {
  uint64_t inside = 0, host = 0, count = 0;
};
struct exception_row {
  bool users = false, groups = false;
  bool rest = false; // of the shared range: it gives way to what others say
  extent ids;
};

constexpr uint32_t ids_least = 65536;             // of each instance
constexpr uint64_t isolated_least = 64UL * 65536; // ids that are kept for isolated instances, if there are so many
constexpr std::string_view rest_word = "rest";

// "1000" or "500-510"; false: neither.
bool parse_range(const std::string& text, uint64_t& first, uint64_t& count) {
  auto dash = text.find('-');
  auto number = [](std::string_view part, uint64_t& to) { return parse_into(part, to) && to < UINT32_MAX; };
  uint64_t last = 0;
  std::string_view all{text};
  if (dash == text.npos) {
    count = 1;
    return number(all, first);
  }
  if (!number(all.substr(0, dash), first) || !number(all.substr(dash + 1), last) || last < first) return false;
  count = last - first + 1;
  return true;
}

outcome<exception_row> parse_row(const std::string& line) {
  std::istringstream words{line};
  std::string who, host, inside, more;
  words >> who >> host >> inside;
  exception_row row;
  row.rest = who == rest_word;
  row.users = who == "both" || who == "uid" || row.rest;
  row.groups = who == "both" || who == "gid" || row.rest;
  uint64_t count = 0;
  bool good = (row.users || row.groups) && !(words >> more) && parse_range(host, row.ids.host, row.ids.count) &&
              parse_range(inside, row.ids.inside, count) && count == row.ids.count;
  if (!good)
    return fail(fault::invalid,
                "\"" + line + "\" in raw.idmap is not of the form \"both 1000 1000\" or \"uid 50-60 500-510\"");
  return row;
}

outcome<std::vector<exception_row>> parse(std::string_view exceptions) {
  std::vector<exception_row> out;
  std::istringstream lines{std::string{exceptions}};
  for (std::string line; std::getline(lines, line);) {
    if (line.find_first_not_of(" \t") == line.npos) continue;
    auto row = parse_row(line);
    if (!row) return tl::unexpected{row.error()};
    out.push_back(*row);
  }
  return out;
}

bool meet(uint64_t a, uint64_t a_count, uint64_t b, uint64_t b_count) { return a < b + b_count && b < a + a_count; }

/// What is left of the map without these ids, as the instance (`side` inside) or the host has them.
void leave_out(std::vector<extent>& map, uint64_t extent::*side, uint64_t first, uint64_t count) {
  std::vector<extent> left;
  for (auto& one : map) {
    auto begin = one.*side, end = begin + one.count;
    auto from = std::clamp(first, begin, end) - begin, to = std::clamp(first + count, begin, end) - begin;
    if (from == to) from = to = one.count;
    if (from > 0) left.push_back({one.inside, one.host, from});
    if (to < one.count) left.push_back({one.inside + to, one.host + to, one.count - to});
  }
  map = std::move(left);
}

outcome<std::vector<extent>> make_map(const id_range& ids, const std::vector<exception_row>& rows,
                                      bool exception_row::*whose) {
  std::vector<extent> map{{0, ids.host, ids.size}}, rest;
  for (auto& row : rows)
    if (row.rest) rest.push_back(row.ids);
  for (auto& row : rows) // who has an id of the host by name keeps it
    if (row.*whose && !row.rest) leave_out(rest, &extent::host, row.ids.host, row.ids.count);
  map.insert(map.end(), rest.begin(), rest.end());
  for (auto& row : rows)
    if (row.*whose && !row.rest) leave_out(map, &extent::inside, row.ids.inside, row.ids.count);
  for (auto& row : rows)
    if (row.*whose && !row.rest) map.push_back(row.ids);
  std::sort(map.begin(), map.end(), [](auto& a, auto& b) { return a.inside < b.inside; });
  for (size_t i = 0; i < map.size(); ++i)
    for (size_t j = i + 1; j < map.size(); ++j)
      if (meet(map[i].inside, map[i].count, map[j].inside, map[j].count) ||
          meet(map[i].host, map[i].count, map[j].host, map[j].count))
        return fail(fault::invalid, "raw.idmap maps an id twice");
  if (map.size() > extents_max) return fail(fault::invalid, "raw.idmap is too long");
  return map;
}

std::string text_of(const std::vector<extent>& map) {
  std::string out;
  for (auto& one : map)
    out += std::to_string(one.inside) + " " + std::to_string(one.host) + " " + std::to_string(one.count) + "\n";
  return out;
}

} // namespace

outcome<id_maps> maps_of(const id_range& ids, std::string_view exceptions) {
  if (ids.size == 0) return id_maps{};
  auto rows = parse(exceptions);
  if (!rows) return tl::unexpected{rows.error()};
  auto uids = make_map(ids, *rows, &exception_row::users), gids = make_map(ids, *rows, &exception_row::groups);
  if (!uids) return tl::unexpected{uids.error()};
  if (!gids) return tl::unexpected{gids.error()};
  return id_maps{text_of(*uids), text_of(*gids)};
}

std::optional<std::vector<std::pair<uint64_t, uint64_t>>> parse_id_ranges(std::string_view list) {
  std::vector<std::pair<uint64_t, uint64_t>> out;
  std::istringstream words{std::string{list}};
  for (std::string word; std::getline(words, word, ',');) {
    uint64_t first = 0, count = 0;
    if (!parse_range(word, first, count)) return std::nullopt;
    out.emplace_back(first, count);
  }
  return out;
}

bool leaves_ranges(std::string_view exceptions, std::string_view users, std::string_view groups) {
  auto rows = parse(exceptions);
  auto may_users = parse_id_ranges(users), may_groups = parse_id_ranges(groups);
  if (!rows || !may_users || !may_groups) return true;
  auto within = [](const extent& ids, const auto& ranges) {
    return std::any_of(ranges.begin(), ranges.end(), [&](auto& range) {
      return ids.host >= range.first && ids.host + ids.count <= range.first + range.second;
    });
  };
  return !std::all_of(rows->begin(), rows->end(), [&](auto& row) {
    return (!row.users || within(row.ids, *may_users)) && (!row.groups || within(row.ids, *may_groups));
  });
}

outcome<void> check_id_exceptions(std::string_view exceptions) {
  auto rows = parse(exceptions);
  if (rows && std::any_of(rows->begin(), rows->end(), [](auto& row) { return row.rest; }))
    return fail(fault::invalid, "raw.idmap supports only \"both\", \"uid\" and \"gid\"");
  auto good = maps_of({1'000'000'000, ids_least}, exceptions);
  return good ? outcome<void>{} : tl::unexpected{good.error()};
}

std::string id_exceptions(const id_range& all, const id_range& own, const config_map& config) {
  std::string exceptions{get(config, "raw.idmap")};
  uint64_t left = all.size > ids_least ? all.size - ids_least : 0;
  auto isolated = std::max(left / 8, isolated_least);
  bool shares = own.size > 0 && own.host == all.host && !is_true(get(config, "security.idmap.isolated"));
  if (!shares || own.size > ids_least || isolated >= left) return exceptions;
  auto range = [count = left - isolated](uint64_t first) {
    return ' ' + std::to_string(first) + '-' + std::to_string(first + count - 1);
  };
  return std::string{rest_word} + range(all.host + ids_least + isolated) + range(ids_least) + '\n' + exceptions;
}

uint32_t count_ids(const id_range& ids, std::string_view exceptions) {
  auto rows = parse(exceptions);
  uint64_t end = ids.size;
  for (size_t i = 0; end > 0 && rows && i < rows->size(); ++i)
    end = std::max(end, (*rows)[i].ids.inside + (*rows)[i].ids.count);
  return static_cast<uint32_t>(end);
}

uint32_t host_id(const std::string& map, uint32_t inside) {
  std::istringstream lines{map};
  for (extent one; lines >> one.inside >> one.host >> one.count;)
    if (inside >= one.inside && inside - one.inside < one.count)
      return static_cast<uint32_t>(one.host + (inside - one.inside));
  return inside;
}

id_range with_mapped_root(id_range ids, std::string_view exceptions) {
  if (exceptions.empty()) return ids;
  if (auto maps = maps_of(ids, exceptions); maps && ids.size > 0) ids.host = host_id(maps->uids, 0);
  return ids;
}

} // namespace troupe

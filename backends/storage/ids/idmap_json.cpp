#include "backends/storage/ids/disk_ids.hpp"
#include "backends/storage/ids/id_translation.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

constexpr size_t idmap_bytes_max = 64 << 10, idmap_extents_max = 340; // the second is the kernel's

tl::unexpected<error> bad_idmap(const std::string& why) { return fail(fault::invalid, "Invalid ID map: " + why); }

outcome<id_extent> extent_from(const nlohmann::json& entry) {
  auto number = [&](const char* key) -> uint64_t {
    auto at = entry.find(key);
    return at != entry.end() && at->is_number_unsigned() ? std::min<uint64_t>(at->get<uint64_t>(), UINT32_MAX)
                                                         : UINT32_MAX;
  };
  auto inside = number("Nsid"), host = number("Hostid"), count = number("Maprange");
  if (count == 0 || std::max(inside, host) + count > UINT32_MAX)
    return bad_idmap("an entry needs Nsid, Hostid and Maprange within the range of IDs");
  return id_extent{static_cast<uint32_t>(inside), static_cast<uint32_t>(host), static_cast<uint32_t>(count)};
}

outcome<std::string> kernel_map_of(std::vector<id_extent> map) {
  if (map.size() > idmap_extents_max) return bad_idmap("it has too many entries");
  for (auto side : {&id_extent::host, &id_extent::inside}) {
    std::ranges::sort(map, {}, side);
    auto same = [](auto& one, auto& next) {
      return std::tie(one.inside, one.host, one.count) == std::tie(next.inside, next.host, next.count);
    };
    map.erase(std::unique(map.begin(), map.end(), same), map.end()); // LXD records an entry "both" of raw.idmap twice
    auto overlap = [&](auto& one, auto& next) { return one.*side + one.count > next.*side; };
    if (std::ranges::adjacent_find(map, overlap) != map.end()) return bad_idmap("it maps an ID twice");
  }
  if (map.empty() || map.front().inside != 0) return bad_idmap("it does not map the root user and group");
  std::string out;
  for (auto [inside, host, count] : map)
    out += std::to_string(inside) + ' ' + std::to_string(host) + ' ' + std::to_string(count) + '\n';
  return out;
}

} // namespace

std::string idmap_json(const id_maps& maps) {
  std::string out = "[";
  auto add = [&](const std::string& map, const char* kind) {
    for (auto [inside, host, count] : parse_id_extents(map))
      out += std::string{out.size() > 1 ? ",{" : "{"} + kind + ",\"Hostid\":" + std::to_string(host) +
             ",\"Nsid\":" + std::to_string(inside) + ",\"Maprange\":" + std::to_string(count) + '}';
  };
  add(maps.uids, R"("Isuid":true,"Isgid":false)");
  add(maps.gids, R"("Isuid":false,"Isgid":true)");
  return out + ']';
}

outcome<id_maps> parse_idmap_json(std::string_view json) {
  if (json.empty()) return id_maps{};
  if (json.size() > idmap_bytes_max) return bad_idmap("it is too long");
  auto entries = try_parse_json(json);
  if (!entries.is_array() && !entries.is_null()) return bad_idmap("it is not a JSON list");
  if (entries.empty()) return id_maps{};
  std::vector<id_extent> users, groups;
  for (auto& entry : entries) {
    auto extent = TRY(extent_from(entry));
    auto is = [&](const char* key) { return entry.contains(key) && entry[key] == true; };
    if (!is("Isuid") && !is("Isgid")) return bad_idmap("an entry is for neither users nor groups");
    if (is("Isuid")) users.push_back(extent);
    if (is("Isgid")) groups.push_back(extent);
  }
  id_maps maps;
  maps.uids = TRY(kernel_map_of(std::move(users)));
  maps.gids = TRY(kernel_map_of(std::move(groups)));
  return maps;
}

} // namespace troupe

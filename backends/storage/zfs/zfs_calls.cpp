#include "backends/storage/zfs/zfs_calls.hpp"

#include "backends/storage/run_program.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>

namespace troupe {
namespace {

constexpr std::chrono::seconds change_deadline{300}, question_deadline{30};

constexpr const char* properties_program = R"(
local arguments, out = ..., {}
for name in string.gmatch(arguments.names, "[^ ]+") do
  local value = zfs.get_prop(arguments.dataset, name)
  if value ~= nil then out[name] = tostring(value) end
end
return out)";

constexpr const char* own_property_program = R"(
local arguments = ...
if not zfs.exists(arguments.dataset) then return {} end
local value, source = zfs.get_prop(arguments.dataset, arguments.name)
local is_own = source == arguments.dataset or source == "$recvd"
return {value = is_own and value or ""})";

constexpr const char* snapshots_program = R"(
local arguments, out = ..., {}
local function add(snapshot)
  local clones = {}
  for clone in zfs.list.clones(snapshot) do clones[clone] = "" end
  local txg, guid = zfs.get_prop(snapshot, "createtxg"), (zfs.get_prop(snapshot, "guid"))
  out[snapshot] = {txg = tostring(txg), guid = tostring(guid), clones = clones}
end
if not zfs.exists(arguments.dataset) then return out end
if string.find(arguments.dataset, "@", 1, true) then
  add(arguments.dataset)
else
  for snapshot in zfs.list.snapshots(arguments.dataset) do add(snapshot) end
end
return out)";

constexpr const char* labelled_program = R"(
local arguments, out = ..., {}
if not zfs.exists(arguments.dataset) then return out end
for snapshot in zfs.list.snapshots(arguments.dataset) do
  local label = zfs.get_prop(snapshot, arguments.property)
  if label or string.find(snapshot, "@%x+%-") then
    out[snapshot] = {txg = tostring((zfs.get_prop(snapshot, "createtxg"))), label = label or ""}
  end
end
return out)";

constexpr const char* descendants_program = R"(
local arguments, out = ..., {}
local queue = {arguments.dataset}
while #queue > 0 do
  for child in zfs.list.children(table.remove(queue)) do
    table.insert(queue, child)
    if zfs.exists(child .. arguments.suffix) then out[child .. arguments.suffix] = "" end
  end
end
return out)";

constexpr const char* exists_program = "return tostring(zfs.exists((...).dataset))";

constexpr const char* set_program = R"lua(
for key, value in pairs((...)) do
  local name, dataset = string.match(key, "([^ ]+) (.+)")
  if name then
    assert(zfs.exists(dataset), dataset .. " does not exist")
    local problem = value == "" and zfs.sync.inherit(dataset, name) or zfs.sync.set_prop(dataset, name, value)
    assert(problem == 0, "the property of " .. dataset .. " was not set")
  end
end)lua";

nlohmann::json program_request(const char* call, const char* program, const std::string& dataset,
                               config_map arguments) {
  arguments.emplace("dataset", dataset);
  return {{"call", call}, {"name", zpool_of(dataset)}, {"other", program}, {"properties", arguments}};
}

uint64_t txg_in(const nlohmann::json& snapshot) {
  return parse_number<uint64_t>(snapshot.value("txg", "")).value_or(0);
}

bool is_read_only(const outcome<nlohmann::json>& answer) {
  return !answer && answer.error().code == fault::wrong_state;
}

} // namespace

outcome<nlohmann::json> value_of_answer(const nlohmann::json& answer, const std::string& what) {
  if (!answer.is_object()) return fail(fault::backend_failed, what + ": the answer cannot be parsed");
  auto value = answer.value("value", nlohmann::json::object());
  int number = answer.value("errno", EIO);
  if (number == 0) return value.value("return", nlohmann::json::object());
  if (auto said = value.value("error", ""); !said.empty())
    return fail(fault::backend_failed, what + ": " + said.substr(0, said.find('\n')));
  auto code = number == EBUSY    ? fault::in_use
              : number == EEXIST ? fault::already_exists
              : number == EROFS  ? fault::wrong_state
                                 : fault::backend_failed;
  return fail(code, fail_errno(number, what).value().message);
}

outcome<nlohmann::json> zfs_calls::call(const nlohmann::json& request, const std::string& what, int lock,
                                        std::chrono::seconds deadline) {
  return value_of_answer(TRY(workers_.call(request, lock, deadline)), what);
}

outcome<void> zfs_calls::change(const nlohmann::json& request, const std::string& what) {
  auto lock = TRY(lock_for_change(place_));
  auto changed = call(request, what, lock.get(), change_deadline);
  if (!changed && changed.error().code == fault::timed_out) has_timed_out_ = true;
  return changed.map([](auto&&) {});
}

outcome<nlohmann::json> zfs_calls::ask(const nlohmann::json& request, const std::string& what) {
  return call(request, what, -1, question_deadline);
}

// The kernel runs no channel program on a read-only zpool, so these three ask the `zfs` command there.
outcome<config_map> zfs_calls::properties(const std::string& dataset, std::string_view names) {
  auto request = program_request("read", properties_program, dataset, {{"names", std::string{names}}});
  auto answer = ask(request, "Cannot read the properties of " + dataset);
  if (!is_read_only(answer)) return TRY(answer).get<config_map>();
  std::string list{names};
  std::ranges::replace(list, ' ', ',');
  auto listed = TRY(run({"zfs", "get", "-H", "-p", "-o", "property,value", list, dataset}));
  config_map out;
  for (auto line : split_nonempty(listed, '\n'))
    if (auto row = split(line, '\t'); row.size() == 2 && row[1] != "-") out.emplace(row[0], row[1]);
  return out;
}

outcome<std::optional<std::string>> zfs_calls::own_property(const std::string& dataset, const std::string& name) {
  auto answer = ask(program_request("read", own_property_program, dataset, {{"name", name}}),
                    "Cannot read the properties of " + dataset);
  if (is_read_only(answer)) {
    if (!TRY(exists(dataset))) return std::nullopt;
    return TRY(run({"zfs", "get", "-H", "-s", "local,received", "-o", "value", name, dataset}));
  }
  const auto found = TRY(std::move(answer));
  if (!found.contains("value")) return std::nullopt;
  return found.value("value", "");
}

outcome<bool> zfs_calls::exists(const std::string& dataset) {
  auto answer = ask(program_request("read", exists_program, dataset, {}), "Cannot look for " + dataset);
  if (!is_read_only(answer)) return TRY(answer) == "true";
  auto listed = run({"zfs", "get", "-H", "type", dataset});
  if (!listed && listed.error().message.find("dataset does not exist") != std::string::npos) return false;
  return listed.map([](auto&&) { return true; });
}

// Lua's numbers are signed.
outcome<uint64_t> zfs_calls::number(const std::string& dataset, std::string_view property) {
  auto value = parse_number<int64_t>(get(TRY(properties(dataset, property)), property));
  if (!value) return fail(fault::backend_failed, dataset + " has no property " + std::string{property});
  return static_cast<uint64_t>(*value);
}

outcome<void> zfs_calls::set_user_properties(const std::string& root, std::span<const zfs_property> properties) {
  constexpr size_t per_call = 100;
  for (size_t at = 0; at < properties.size(); at += per_call) {
    config_map arguments;
    for (auto& each : properties.subspan(at, std::min(per_call, properties.size() - at)))
      arguments.emplace(each.name + ' ' + each.dataset, each.value);
    TRY(change(program_request("write", set_program, root, std::move(arguments)), "Cannot set a property in " + root));
  }
  return {};
}

outcome<std::vector<zfs_snapshot_facts>> zfs_calls::snapshots(const std::string& dataset) {
  auto all =
      TRY(ask(program_request("read", snapshots_program, dataset, {}), "Cannot list the snapshots of " + dataset));
  std::vector<zfs_snapshot_facts> out;
  for (auto& [name, facts] : all.items()) {
    auto& added = out.emplace_back(zfs_snapshot_facts{name, {txg_in(facts), facts.value("guid", "")}});
    for (auto& clone : facts["clones"].items()) added.clones.push_back(clone.key());
  }
  std::ranges::sort(out, {}, &zfs_snapshot_facts::id);
  return out;
}

outcome<std::vector<zfs_labelled_snapshot>> zfs_calls::labelled_snapshots(const std::string& dataset,
                                                                          const std::string& property) {
  auto answer = call(program_request("read", labelled_program, dataset, {{"property", property}}),
                     "Cannot list the snapshots of " + dataset, -1, change_deadline);
  std::vector<zfs_labelled_snapshot> out;
  if (is_read_only(answer)) {
    auto fields = "name," + property + ",createtxg";
    auto listed = TRY(run({"zfs", "list", "-H", "-p", "-d", "1", "-t", "snapshot", "-o", fields, dataset}));
    for (auto line : split_nonempty(listed, '\n'))
      if (auto row = split(line, '\t'); row.size() == 3)
        out.push_back({std::string{row[0]}, std::string{row[1]}, parse_number<uint64_t>(row[2]).value_or(0)});
    return out;
  }
  const auto all = TRY(std::move(answer));
  for (const auto& each : all.items())
    out.push_back({each.key(), each.value().value("label", ""), txg_in(each.value())});
  return out;
}

outcome<std::vector<std::string>> zfs_calls::descendants(const std::string& dataset, const std::string& suffix) {
  auto all = TRY(ask(program_request("read", descendants_program, dataset, {{"suffix", suffix}}),
                     "Cannot list the datasets below " + dataset));
  std::vector<std::string> out;
  for (auto& each : all.items()) out.push_back(each.key());
  return out;
}

outcome<std::string> zfs_calls::run(std::vector<std::string> words) {
  auto lock = lock_for_change(place_); // a pool that is only looked at has no directory
  return run_program(std::move(words), {lock ? lock->get() : -1});
}

} // namespace troupe

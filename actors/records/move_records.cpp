#include "actors/records/move_records.hpp"

#include "actors/records/mention_index.hpp"

namespace troupe {

std::string move_key(std::string_view instance) { return std::string{move_prefix}.append(instance); }

std::string move_key(const move_record& move) {
  return move.read([](auto m) { return move_key(in_project(view(m.getProject()), view(m.getName()))); });
}

std::optional<move_record> find_move(const snapshot& records, std::string_view instance) {
  return load<schema::InstanceMove>(records, table::counters, move_key(instance));
}

std::vector<move_record> all_moves(const snapshot& records) {
  std::vector<move_record> out;
  records.scan(table::counters, move_prefix, [&](std::string_view, std::string_view bytes) {
    out.push_back(move_record::from_bytes(bytes));
    return true;
  });
  return out;
}

std::optional<spec_record> instance_with_id(const snapshot& records, uint64_t id, std::string_view key) {
  auto has_id = [id](const spec_record& spec) { return spec.read([](auto s) { return s.getId(); }) == id; };
  auto out = load<schema::InstanceSpec>(records, table::instances, key);
  if (out && has_id(*out)) return out;
  out.reset();
  auto visit = [&](std::string_view, std::string_view bytes) {
    if (auto spec = spec_record::from_bytes(bytes); has_id(spec)) out = std::move(spec);
    return !out;
  };
  scan_candidates(records, table::instances, instance_id_mention(id), "", visit);
  return out;
}

} // namespace troupe

#include "actors/records/job_records.hpp"

#include "actors/records/member_parts.hpp"
#include "persist/tables.hpp"

namespace troupe {
namespace {

constexpr std::string_view job_types[] = {"backup_job", "replication_job"};

table table_of_jobs(std::string_view type) { return *table_named(find_resource_kind(type)->table); }

} // namespace

bool is_job_table(table where) {
  static const table tables[] = {table_of_jobs(job_types[0]), table_of_jobs(job_types[1])};
  return where == tables[0] || where == tables[1];
}

outcome<job_record> find_job(const snapshot& records, std::string_view type, const std::string& name) {
  auto* kind = find_resource_kind(type);
  auto spec = load<schema::JobSpec>(records, table_of_jobs(type), name);
  if (!spec) return fail(fault::not_found, std::string{kind->title} + " not found");
  return spec->read([&](auto s) { return job_record{kind, name, to_map(s.getConfig()), s.getCreatedAt()}; });
}

std::vector<job_record> all_jobs(const snapshot& records) {
  std::vector<job_record> out;
  for (auto type : job_types)
    for (auto& name : keys_of(records, table_of_jobs(type))) out.push_back(*find_job(records, type, name));
  return out;
}

condition job_unchanged(const snapshot& records, const job_record& job) {
  return unchanged(records, table_of_jobs(job.kind->type), job.name);
}

void rename_member_in_jobs(batch& into, const snapshot& records, const std::string& from, const std::string& to) {
  for (auto& job : all_jobs(records)) {
    if (get(job.config, "member") != from) continue;
    job.config["member"] = to;
    auto where = table_of_jobs(job.kind->type);
    into.conditions.push_back(job_unchanged(records, job));
    into.writes.push_back(
        put(where, job.name, with_config(*load<schema::JobSpec>(records, where, job.name), job.config)));
  }
}

std::string job_state_prefix(const resource_kind& kind, const std::string& name) {
  return std::string{kind.type} + " state/" + name + '/';
}

// A server keeps its state when it creates a cluster, and becomes member 1.
std::string job_state_key(const job_record& job, uint32_t member) {
  return job_state_prefix(*job.kind, job.name) + std::to_string(std::max(member, 1U));
}

job_state stored_job_state(const snapshot& records, const job_record& job, uint32_t member) {
  auto stored = load<schema::JobState>(records, table::counters, job_state_key(job, member));
  return stored ? *stored : job_state::make([](auto) {});
}

} // namespace troupe

#include "gateway/apply/value_erasure.hpp"

#include "actors/events/history_erasure.hpp"
#include "gateway/apply/applied_record.hpp"
#include "gateway/apply/resource_trail.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

outcome<uint64_t> erase_here(job_context& job, const std::string& value) {
  auto members = all_members(job.records());
  std::erase_if(members, [](auto& one) { return !one.online; });
  auto is_current = await_events_of(job.with, members); // an event with the value may be on its way
  auto erased = erase_from_history(job, value);
  return is_current.and_then([&] { return erased; });
}

// An apply needs the values in its records, so plans and drift hide those keys instead.
std::vector<write> marks_for_applied(const snapshot& records, const std::string& value) {
  std::vector<write> out;
  records.scan(table::counters, applied_prefix, [&](std::string_view, std::string_view bytes) {
    auto record = applied_record::parse(bytes);
    for (const auto& [path, had] : record.observed)
      if (path[0] == "config" && had.is_string() && had.get<std::string>().find(value) != std::string::npos)
        out.push_back({table::counters, declared_secret_key(record.of.scope(), path.back()), ""});
    return true;
  });
  return out;
}

outcome<uint64_t> erase_on(local_api& api, const erase_value& request, const member_facts& member) {
  if (!member.online) return fail(fault::unavailable, "It is offline");
  local_request part{
      .method = "POST", .target = "/1.0/events/history/erase", .body = {{"value", request.value}}, .member = member.id};
  return TRY(api.call(*request.head, part)).metadata.value("records", uint64_t{0});
}

} // namespace

outcome<message<schema::HistoryErasure>> erase_on_members(job_context& job, local_api& api,
                                                          const erase_value& request) {
  constexpr size_t length_min = 6; // a shorter one is part of much else
  if (request.value.size() < length_min) return fail(fault::invalid, "The value must have at least 6 characters");
  uint64_t total = 0;
  std::vector<std::string> failures;
  auto add = [&](const std::string& where, const outcome<uint64_t>& erased) {
    erased ? void(total += *erased) : failures.push_back(where + erased.error().message);
  };
  add("", erase_here(job, request.value));
  if (request.on_all_members) {
    for (auto members = all_members(job.records()); const auto& one : members)
      if (one.id != job.self()) add("Cluster member " + one.name + ": ", erase_on(api, request, one));
    auto event = lifecycle_event({request.head->who, ""}, "history", "events", "history-erased", "/1.0/events/history",
                                 {{"records", std::to_string(total)}});
    auto marks = marks_for_applied(job.records(), request.value);
    TRY(job.commit({{}, marks, {event}}));
  }
  if (!failures.empty())
    return fail(fault::unavailable, "The value is not erased everywhere. " + joined(failures, "; "));
  return message<schema::HistoryErasure>::make([&](auto out) { out.setRecords(total); });
}

} // namespace troupe

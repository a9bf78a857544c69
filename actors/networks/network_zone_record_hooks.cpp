#include "actors/networks/dependent_kinds.hpp"
#include "actors/networks/host_services.hpp"
#include "actors/networks/host_setup.hpp"
#include "actors/networks/zone_contents.hpp"
#include "net/zones/zone.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

constexpr size_t record_entries_max = 256;

outcome<void> check_record_name(const resource_change& change) {
  if (is_record_name(change.new_name()) && change.new_name().size() + change.id.names[0].size() < 253) return {};
  return fail(fault::invalid, "The name of a record is relative to its zone, such as www, _sip._tcp, * or @");
}

outcome<void> validate_zone_record(resource_change& change) {
  TRY(check_user_config(change));
  auto record = change.after.asReader().as<schema::NetworkZoneRecord>();
  auto entries = record.getEntries();
  if (entries.size() > record_entries_max)
    return fail(fault::too_large, "A record can have at most " + std::to_string(record_entries_max) + " entries");
  auto lines = TRY(custom_record_lines(change.id.kind->lineage()[0]->canonical_name(change.id.names[0]), record));
  // A secondary server would refuse the whole zone.
  for (auto entry : entries)
    if (upper(trimmed(view(entry.getType()))) == "CNAME" && (entries.size() > 1 || change.name() == "@"))
      return fail(fault::invalid, "A CNAME must be the only entry of its record, and cannot be at @");
  auto complaint = lines.empty() ? "" : TRY(run_with_input({dns_program(), "--check"}, lines));
  return complaint.empty() ? outcome<void>{} : fail(fault::invalid, "Invalid entry " + complaint);
}

} // namespace

resource_hooks network_zone_record_hooks() {
  return {.spec = capnp::Schema::from<schema::NetworkZoneRecord>(),
          .post = capnp::Schema::from<schema::NetworkZoneRecord>(),
          .put = capnp::Schema::from<schema::NetworkZoneRecordPut>(),
          .example = R"({"name": "www", "entries": [{"type": "A", "value": "192.0.2.80"}]})",
          .validate_name = check_record_name,
          .validate = validate_zone_record,
          .apply = apply_dependent,
          .shows_used_by = false,
          .on_all_members = true,
          .blocks = true};
}

} // namespace troupe

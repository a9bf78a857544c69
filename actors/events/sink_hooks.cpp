#include "actors/events/event_filter.hpp"
#include "actors/events/loki_keys.hpp"
#include "actors/events/sink_failover.hpp"
#include "actors/events/sinks.hpp"
#include "actors/events/subscription.hpp"
#include "actors/resources/hooks.hpp"
#include "backends/sink/sink_config.hpp"
#include "messages/json.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>

namespace troupe {
namespace {

using sink_spec = message<schema::SinkSpec>;

outcome<void> check_filter(std::string_view type, const event_filter& wanted) {
  TRY(event_matcher::parse(wanted));
  if (type == "otlp" && std::ranges::count(wanted.types, "operation") != std::ssize(wanted.types))
    return fail(fault::invalid, "An OTLP sink exports only events of the type operation");
  if (std::ranges::count(wanted.types, "logging") > 0 && !has_word("loki syslog", type))
    return fail(fault::unsupported,
                "Only Loki and syslog sinks take the type logging, because log lines are not stored; use "
                "lifecycle, operation or security");
  return {};
}

// Two writers would cut each other's lines.
outcome<void> check_file(const snapshot& records, const std::string& name, const config_map& config) {
  auto file = sink_file_name(name, config);
  outcome<void> good;
  records.scan(table::sinks, "", [&](std::string_view other, std::string_view bytes) {
    sink_spec::from_bytes(bytes).read([&](schema::SinkSpec::Reader spec) {
      if (other != name && view(spec.getType()) == "file" &&
          sink_file_name(std::string{other}, to_map(spec.getConfig())) == file)
        good = fail(fault::in_use, "The sink \"" + std::string{other} + "\" already writes to \"" + file + '"');
    });
    return good.has_value();
  });
  return good;
}

// Secrets are stored apart from the config. A secret that the request does not name is kept.
outcome<void> validate_sink(resource_change& change) {
  auto spec = change.after.as<schema::SinkSpec>();
  auto now = spec.asReader();
  auto type = text(now.getType());
  auto config = to_map(now.getConfig()), secrets = to_map(now.getSecrets());
  for (auto& [key, value] : change.given_config())
    if (auto row = find_sink_key(type, key); row && row->secret) {
      config.erase(key);
      if (!value.empty()) std::erase_if(secrets, [name = lower(key)](auto& one) { return lower(one.first) == name; });
      secrets.insert_or_assign(key, value);
    }
  std::erase_if(secrets, [](auto& entry) { return entry.second.empty(); });
  fill(spec.initConfig(count(config)), config);
  fill(spec.initSecrets(count(secrets)), secrets);
  TRY(check_filter(type, {to_vector(now.getFilter()), to_vector(now.getTypes())}));
  config.merge(secrets);
  TRY(check_sink_config(type, config));
  return type == "file" ? check_file(change.records, change.name(), config) : outcome<void>{};
}

outcome<event_cursor> first_cursor(const services& with, const std::string& start) {
  event_cursor at{with.db.epoch(), with.db.member(), with.db.last_seq()};
  if (start == "beginning")
    at.seq = std::max<uint64_t>(with.db.first_seq(), 1) - 1;
  else if (!start.empty() && start != "now") {
    auto given = parse_event_cursor(start);
    if (!given) return given;
    if (given->epoch == at.epoch && given->member == at.member && given->seq > at.seq)
      return fail(fault::invalid, "The cursor " + start + " is ahead of the event log");
    return given;
  }
  return at;
}

outcome<void> apply_sink(resource_change& change) {
  if (change.name() == loki_sink_name && change.after.asReader().as<schema::SinkSpec>().getType() == "loki")
    return fail(fault::forbidden, "The server keys loki.* configure this sink");
  change.plan.head = change.request.head;
  change.event_project = "";
  change.plan.entity = "sink/" + change.name();
  change.plan.after.push_back(
      typed_step<mail::SinkStep>("sink.apply", [&](auto args) { args.setSink(change.name()); }));
  if (change.creates() || change.is(change_verb::REMOVE))
    erase_all(change.plan.commit, change.records, table::counters, progress_of_sink(change.name()));
  return change.creates() ? add_first_sink_status(change.plan.commit, change.with, change.records, change.name(),
                                                  text(change.body.as<schema::SinksPost>().getStart()))
                          : outcome<void>{};
}

std::vector<std::string> sink_secret_keys(const resource_view& sink) {
  std::vector<std::string> out;
  for (auto secret : sink.spec.as<schema::SinkSpec>().getSecrets()) out.push_back(text(secret.getKey()));
  return out;
}

void show_sink(const resource_view& sink, std::string& json) {
  write_string_list(json, "secrets", sink_secret_keys(sink));
  if (!sink.with_state) return;
  write_json_name(json, "state");
  json += to_json(state_of_sink(sink.with, sink.records, view(sink.spec.as<schema::SinkSpec>().getName())));
}

void show_sink_on_bus(const resource_view& sink, capnp::DynamicStruct::Builder out) {
  set_strings(out, "secrets", sink_secret_keys(sink));
}

} // namespace

outcome<void> add_first_sink_status(batch& commit, const services& with, const snapshot& records,
                                    const std::string& name, const std::string& start) {
  if (keys_of(records, table::sinks).size() >= sinks_max)
    return fail(fault::too_large, "There are " + std::to_string(sinks_max) + " sinks already");
  auto at = TRY(first_cursor(with, start));
  auto status = message<schema::SinkStatus>::make([&](schema::SinkStatus::Builder first) {
    first.setEpoch(at.epoch);
    first.setMember(at.member);
    first.setSeq(at.seq);
  });
  commit.writes.push_back(put(table::sink_statuses, name, status));
  if (!is_clustered(records)) return {};
  auto done = start == "beginning" ? event_counts{} : counted_events(records);
  if (!start.empty() && !has_word("now beginning", start))
    done = parse_cluster_position(current_position(with.db, at, std::nullopt)).value_or(cluster_position{}).counts;
  sink_failover{name}.add_first_progress(commit, records, done);
  return {};
}

resource_hooks sink_hooks() {
  return {.spec = capnp::Schema::from<schema::SinkSpec>(),
          .post = capnp::Schema::from<schema::SinksPost>(),
          .put = capnp::Schema::from<schema::SinkPut>(),
          .example = R"({"name": "audit", "type": "file", "types": ["lifecycle"]})",
          .validate = validate_sink,
          .apply = apply_sink,
          .shows_used_by = false,
          .show = show_sink,
          .show_on_bus = show_sink_on_bus};
}

} // namespace troupe

#include "actors/events/sink_setup.hpp"

#include "actors/events/event_position.hpp"
#include "actors/events/sink_notices.hpp"
#include "actors/events/sink_spans.hpp"
#include "actors/records/members.hpp"
#include "actors/records/versioned_ids.hpp"
#include "backends/sink/sink_config.hpp"
#include "messages/event_catalog.hpp"
#include "messages/sink.capnp.h"
#include "runtime/base/text.hpp"

#include <mutex>

namespace troupe {
namespace {

class completing_writer final : public sink_writer {
public:
  completing_writer(const store& db, std::string type, std::unique_ptr<sink_writer> inner)
      : db_{db}, type_{std::move(type)}, inner_{std::move(inner)} {}

  sink_progress write(std::span<const sink_record> given) override {
    auto all = completed({given.begin(), given.end()});
    std::lock_guard one_at_a_time{lock_};
    return inner_->write(all);
  }
  void stop() override { inner_->stop(); }

private:
  // The leader delivers the events of a lost member under the same IDs as that member would.
  std::vector<sink_record> completed(std::vector<sink_record> all) const {
    auto own = event_log_id(db_);
    auto records = db_.read();
    auto cluster = own_cluster_position(records).cluster;
    for (auto& one : all) {
      one.log = one.origin == 0 || cluster.empty() ? own : cluster + '-' + std::to_string(one.origin);
      if (auto member = find_member(records, one.origin == 0 ? own_member(records) : one.origin);
          member && has_word("mail chat otlp", type_))
        one.source = member->name; // the log keeps its first name
      if (type_ == "otlp") one.detail = spans_of(records, one);
    }
    if (has_word("mail chat", type_)) add_notices(records, all);
    return all;
  }

  const store& db_;
  const std::string type_;
  const std::unique_ptr<sink_writer> inner_;
  std::mutex lock_;
};

} // namespace

sink_setup::sink_setup(const snapshot& records, const std::string& name) {
  load<schema::SinkSpec>(records, table::sinks, name)
      .value_or(message<schema::SinkSpec>{})
      .read([&](schema::SinkSpec::Reader spec) {
        auto type = view(spec.getType());
        auto config = to_map(spec.getConfig());
        filter = {to_vector(spec.getFilter()), to_vector(spec.getTypes())};
        sends_changes = is_true(get(config, "changes"));
        only_ended_operations = type == "otlp";
        is_grouped = has_word("mail chat", type);
        only_trouble = is_grouped && filter == event_filter{};
        if (only_trouble) filter.subjects = trouble_subjects();
        if (filter.types.empty()) filter.types = {"lifecycle", "operation"};
        if (!is_grouped) return;
        group_wait = std::chrono::seconds{std::stoi(sink_setting(type, config, "group.wait"))};
        group_interval = std::chrono::seconds{std::stoi(sink_setting(type, config, "group.interval"))};
      });
}

bool sink_setup::wants(const store& db, schema::Event::Reader event) const {
  if (only_ended_operations) return has_word("Success Failure Cancelled", view(event.getAction()));
  return !only_trouble || is_trouble(db.read(), event);
}

std::string sink_setup::filter_problems() const {
  auto out = unmatchable_subjects(filter.subjects);
  for (const auto& subject : filter.subjects) {
    auto parts = split(subject, '.');
    if (parts.size() < 2 || has_word("* >", parts[1])) continue;
    std::string type{parts[1] == "log" ? "logging" : has_word("operation security", parts[1]) ? parts[1] : "lifecycle"};
    if (only_ended_operations ? type != "operation" : std::ranges::count(filter.types, type) == 0)
      out.push_back(('"' + subject + "\" needs events of a type that the sink does not take: ").append(type));
  }
  return joined(out, "; ");
}

std::chrono::nanoseconds sink_setup::gathering_time(int64_t last_delivered_at) const {
  auto since = std::chrono::nanoseconds{std::max<int64_t>(now_ns() - last_delivered_at, 0)};
  return std::max<std::chrono::nanoseconds>(group_wait, group_interval - since);
}

std::shared_ptr<sink_writer> recorded_writer(const services& with, const std::string& name) {
  auto spec = load<schema::SinkSpec>(with.db.read(), table::sinks, name).value_or(message<schema::SinkSpec>{});
  return spec.read([&](schema::SinkSpec::Reader s) {
    auto config = to_map(s.getConfig());
    config.merge(to_map(s.getSecrets()));
    auto inner = make_sink_writer(view(s.getType()), name, with.dir.sinks, config);
    return inner ? std::make_shared<completing_writer>(with.db, text(s.getType()), std::move(inner)) : nullptr;
  });
}

} // namespace troupe

#include "actors/events/event_replay.hpp"

#include "actors/events/event_history.hpp"
#include "actors/records/image_records.hpp"
#include "actors/records/instance_lifecycle.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "actors/records/location.hpp"
#include "actors/resources/hooks.hpp"
#include "actors/resources/secrets.hpp"
#include "messages/json.hpp"
#include "runtime/base/text.hpp"

namespace troupe {
namespace {

constexpr size_t portion_bytes_max = 1 << 20;
constexpr size_t looked_at_max = 20'000; // so that a filter that matches little does not hold a thread, or its view

void add_gap(replay_portion& into, const snapshot& records, uint64_t to) {
  into.position.skip_to(records, to);
  into.found.push_back({delivery::kind::gap, {}, {0, "", to, into.position.counts_text(to)}, into.next, to});
  into.next = to + 1;
}

} // namespace

replay_portion replay(const snapshot& from, uint64_t next, const event_matcher& wanted, size_t count_max,
                      position_tracker position) {
  replay_portion out{{}, next, std::move(position)};
  size_t bytes = 0, looked_at = 0;
  bool all = true, all_match = wanted.everything();
  from.scan_from(table::events, event_key(next), [&](std::string_view key, std::string_view value) {
    all = out.found.size() < count_max && bytes < portion_bytes_max && looked_at++ < looked_at_max;
    if (!all) return false;
    auto seq = event_seq(key);
    if (seq != out.next) { // the event itself is for the next round, which has room for it
      add_gap(out, from, seq - 1);
      if (out.found.size() == count_max) return all = false;
    }
    out.next = seq + 1;
    auto event = message<schema::Event>::from_bytes(value);
    if (!event.read([&](schema::Event::Reader e) {
          return out.position.pass(seq, e.getOrigin(), e.getNumber()) && (all_match || wanted.matches(facts_of(e)));
        }))
      return true;
    bytes += value.size();
    out.found.push_back({delivery::kind::event, std::move(event), {0, "", seq, out.position.counts_text(seq)}});
    return true;
  });
  if (auto last = from.last_seq(); all && out.next <= last && out.found.size() < count_max)
    add_gap(out, from, last); // all of it was removed
  return out;
}

// ---- rows

namespace {

using show_function = std::string (*)(const snapshot& from, std::string_view key, std::string_view bytes);

template <class Schema>
std::string show_record(const snapshot&, std::string_view, std::string_view bytes) {
  return to_json(message<Schema>::from_bytes(bytes));
}

std::string show_image_row(const snapshot& from, std::string_view key, std::string_view bytes) {
  return to_json(changed(message<schema::ImageSpec>::from_bytes(bytes), [&](schema::ImageSpec::Builder image) {
    show_image(from, key.substr(0, key.find('/')), image);
  }));
}

std::string show_instance(const snapshot& from, std::string_view, std::string_view bytes) {
  auto spec = spec_record::from_bytes(bytes);
  auto status = spec.read([&](auto s) { return shown_status_of(from, s); });
  auto& shown = words_of(status.read([](auto s) { return s.getState(); }));
  std::string out = "{";
  as_located(from, spec).read([&](auto s) { write_json_fields(out, s); });
  write_json_name(out, "status");
  write_json_string(out, shown.word);
  write_json_name(out, "status_code");
  return out + std::to_string(shown.code) + '}';
}

struct row_source {
  table where;
  std::string_view kind;
  bool in_project; // keys are PROJECT/NAME; else the events of such things are those of project default
  show_function show;
};
constexpr row_source row_sources[] = {
    {table::pools, "storage-pool", false, show_record<schema::PoolSpec>},
    {table::images, "image", true, show_image_row},
    {table::instances, "instance", true, show_instance},
};

class row_reader {
public:
  row_reader(const snapshot& from, const event_matcher& wanted, size_t bytes_max)
      : from_{from}, wanted_{wanted}, bytes_max_{bytes_max} {}

  outcome<snapshot_rows> run() {
    for (auto& kind : resource_kinds())
      if (kind.in_project() && !hooks_of(kind).secret_field) add_resources(kind);
    for (auto& source : row_sources)
      from_.scan(source.where, "", [&](std::string_view key, std::string_view bytes) {
        if (!may_see(address_of_record({source.where, std::string{key}}, bytes))) return true;
        auto slash = source.in_project ? key.find('/') : key.npos;
        auto project = slash == key.npos ? std::string_view{"default"} : key.substr(0, slash);
        auto name = slash == key.npos ? key : key.substr(slash + 1);
        return add(schema::Event::Type::LIFECYCLE, source.kind, project, name,
                   [&] { return source.show(from_, key, bytes); });
      });
    add_running_operations();
    if (out_.bytes > bytes_max_) return fail(fault::too_large, "The snapshot is too large; ask for less by a filter");
    out_.last_seq = from_.last_seq();
    out_.counts = counted_events(from_);
    return std::move(out_);
  }

private:
  bool may_see(const resource_address& it) const {
    return visibility_of(wanted_.reader(), it.project, it.path) != visibility::none;
  }

  void add_resources(const resource_kind& kind) {
    from_.scan(table_of(kind), "", [&](std::string_view key, std::string_view bytes) {
      auto address = address_of_record({table_of(kind), std::string{key}}, bytes);
      if (!may_see(address)) return true;
      auto show = [&] {
        std::string json;
        read_spec(kind, bytes, [&](auto spec) {
          read_as_seen_by(wanted_.reader(), address, spec, [&](auto shown) { write_json(json, shown); });
        });
        return json;
      };
      return add(schema::Event::Type::LIFECYCLE, kind.event_prefix(), key.substr(0, key.find('/')),
                 key.substr(key.find('/') + 1), show);
    });
  }

  // What has ended is no state but history.
  void add_running_operations() {
    from_.scan(table::journal, "", [&](std::string_view id, std::string_view) {
      auto record = load<schema::Operation>(from_, table::operations, id);
      if (!record) return true;
      auto project = record->read([](auto op) { return text(op.getProject()); });
      return add(schema::Event::Type::OPERATION, "operation", project, id, [&] { return operation_json(*record); });
    });
  }

  template <class Show>
  bool add(schema::Event::Type type, std::string_view kind, std::string_view project, std::string_view name,
           Show&& show) {
    auto make = [&](const std::string& json) {
      return message<schema::Event>::make([&](schema::Event::Builder row) {
        row.setType(type);
        row.setKind(std::string{kind});
        row.setProject(std::string{project});
        row.setEntity(std::string{name});
        row.setMetadata(json);
      });
    };
    if (!wanted_.covers(make({}).read(facts_of))) return true;
    out_.rows.push_back(make(show()));
    out_.bytes += out_.rows.back().bytes().size();
    return out_.bytes <= bytes_max_;
  }

  const snapshot& from_;
  const event_matcher& wanted_;
  size_t bytes_max_;
  snapshot_rows out_;
};

} // namespace

outcome<snapshot_rows> read_rows(const snapshot& from, const event_matcher& wanted, size_t bytes_max) {
  return row_reader{from, wanted, bytes_max}.run();
}

std::vector<message<schema::Event>> entity_history(const snapshot& from, history_query query) {
  history_search search{std::move(query)};
  while (search.go_on(from)) { // without a filter it looks at little more than it finds
  }
  return {search.found().begin(), search.found().end()};
}

} // namespace troupe

#include "gateway/bus/bytes.hpp"
#include "gateway/bus/methods.hpp"
#include "gateway/bus/page.hpp"
#include "gateway/views/file_events.hpp"
#include "gateway/views/instance_logs.hpp"
#include "gateway/views/instance_output.hpp"

namespace troupe::on_bus {
namespace {

using kind = instance_logs::kind;

instance_logs logs_of(const call_ptr& c) {
  if (!c->with().db.read().get(table::instances, c->at.key())) refuse(fault::not_found, "Instance not found");
  return {c->with(), c->at.head->project, c->at.name()};
}

void tell(const call_ptr& c, kind which, std::string_view action, const std::string& name) {
  auto below = which == kind::log ? "/logs/" : "/logs/exec-output/";
  tell_instance_event(c->with(), *c->at.head, c->at.name(), action, below + name, {});
}

template <class Results>
kj::Promise<void> list(const call_ptr& c, kind which) {
  return reply_from_blocking_thread(c, [logs = logs_of(c), which]() -> outcome<message<Results>> {
    return logs.list(which).map([](const std::vector<std::string>& names) {
      return message<Results>::make(
          [&](typename Results::Builder out) { fill(out.initNames(static_cast<unsigned>(names.size())), names); });
    });
  });
}

template <class Params, class Results>
kj::Promise<void> read(const call_ptr& c, kind which) {
  auto name = text(c->params<Params>().getName());
  return on_blocking_thread(c->at, [logs = logs_of(c), which, name] { return logs.open(which, name); })
      .then([c, which, name](instance_logs::file&& log) {
        tell(c, which, "instance-log-retrieved", name);
        c->results<Results>().setSize(log.size);
        auto content = std::make_shared<const unique_fd>(std::move(log.content));
        return send_file(c->at, std::move(content), log.size, c->params<Params>().getTo());
      });
}

template <class Params>
kj::Promise<void> remove(const call_ptr& c, kind which) {
  auto name = text(c->params<Params>().getName());
  return on_blocking_thread(c->at,
                            [logs = logs_of(c), which, name]() -> outcome<bool> {
                              return logs.remove(which, name).map([] { return true; });
                            })
      .then([c, which, name](bool) { tell(c, which, "instance-log-deleted", name); });
}

} // namespace

kj::Promise<void> get_output(const call_ptr& c) {
  using piece = message<schema::InstanceOutput>;
  auto asked = c->params<bus::Instance::OutputParams>();
  const output_request request{c->at.head->project, c->at.name(), text(asked.getAfter()), asked.getWait()};
  return answered_by<piece>([&](auto then) { read_output(c->with(), request, then); }).then([c](piece&& found) {
    reply(c, found);
  });
}

kj::Promise<void> list_logs(const call_ptr& c) { return list<bus::Instance::LogsResults>(c, kind::log); }
kj::Promise<void> read_log(const call_ptr& c) {
  return read<bus::Instance::ReadLogParams, bus::Instance::ReadLogResults>(c, kind::log);
}
kj::Promise<void> delete_log(const call_ptr& c) { return remove<bus::Instance::DeleteLogParams>(c, kind::log); }

kj::Promise<void> list_recordings(const call_ptr& c) {
  return list<bus::Instance::RecordingsResults>(c, kind::exec_output);
}
kj::Promise<void> read_recording(const call_ptr& c) {
  return read<bus::Instance::ReadRecordingParams, bus::Instance::ReadRecordingResults>(c, kind::exec_output);
}
kj::Promise<void> delete_recording(const call_ptr& c) {
  return remove<bus::Instance::DeleteRecordingParams>(c, kind::exec_output);
}

} // namespace troupe::on_bus

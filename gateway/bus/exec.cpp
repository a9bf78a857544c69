#include "actors/operations/operation_record.hpp"
#include "gateway/bus/methods.hpp"
#include "gateway/bus/seat.hpp"
#include "gateway/streams/exec_streams.hpp"
#include "messages/cancellation.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"

#include <csignal>
#include <nlohmann/json.hpp>

namespace troupe::on_bus {
namespace {

using nlohmann::json;

int exit_code_in(const operation_record& ended) {
  auto metadata = ended.read([](schema::Operation::Reader op) { return parse_json_text(view(op.getMetadata())); });
  int code = metadata && metadata->is_object() ? metadata->value("return", -1) : -1;
  if (code < 0) check_success(ended); // it never ran, or nobody saw its end
  return code;
}

class process final : public cancellable<bus::Process::Server> {
public:
  process(seat_ptr sits, std::string operation, bool interactive)
      : seat_{std::move(sits)}, operation_{std::move(operation)}, interactive_{interactive} {}
  ~process() noexcept(false) {
    if (!*seat_->at().of->ending) seat_->leave(); // what can go on without the daemon goes on
  }

  kj::Promise<void> wait(WaitContext context) override {
    allow_cancellation();
    return seat_->end()
        .then([sits = seat_, id = operation_] {
          if (sits->is_lost())
            refuse(fault::in_use, "You were detached from the command, which keeps running: another client attached, "
                                  "or you did not read its output in time");
          return ask<operation_record>(sits->at(), role::operations, await_operation{id});
        })
        .then([context, sits = seat_](operation_record&& ended) mutable {
          context.getResults().setExitCode(exit_code_in(ended));
          context.getResults().setLost(sits->lost());
        });
  }
  kj::Promise<void> signal(SignalContext context) override {
    auto number = context.getParams().getNumber();
    if (number < 1 || number > SIGRTMAX) refuse(fault::invalid, "There is no signal " + std::to_string(number));
    return if_there(seat_->say("control", dump_json(json{{"command", "signal"}, {"signal", number}}), false));
  }
  kj::Promise<void> resize(ResizeContext context) override {
    if (!interactive_) refuse(fault::wrong_state, "The command has no terminal");
    auto params = context.getParams();
    return if_there(seat_->say_size(params.getWidth(), params.getHeight()));
  }
  kj::Promise<void> detach(DetachContext) override {
    return if_there(seat_->say("control", R"({"command":"detach"})", false));
  }

private:
  // Once the command has ended there is nobody to tell.
  static kj::Promise<void> if_there(kj::Promise<void> said) {
    return said.catch_([](kj::Exception&&) {});
  }

  seat_ptr seat_;
  std::string operation_;
  bool interactive_;
};

std::vector<std::string> streams_of(const exec_facts& command) {
  if (command.output == exec_output::recording) return {"control"};
  if (command.interactive) return {"0", "control"};
  return {"0", "1", "2", "control"};
}

template <class Params>
seat::sinks sinks_in(Params params, bool interactive) {
  seat::sinks out;
  if (params.hasStdout()) out.emplace(interactive ? "0" : "1", params.getStdout());
  if (params.hasStderr()) out.emplace("2", params.getStderr());
  return out;
}

} // namespace

kj::Promise<void> exec_instance(const call_ptr& c) {
  using params_type = bus::Instance::ExecParams;
  auto params = c->params<params_type>();
  auto post = params.getCommand();
  if (post.getWaitForWebsocket()) refuse(fault::invalid, "A command on the bus has streams, not websockets");
  if (post.getRecordOutput() && (params.hasStdout() || params.hasStderr()))
    refuse(fault::invalid, "The output of a command is recorded or sent, not both");
  auto records = c->with().db.read();
  auto plan = value_of(plan_exec(records, c->at.key(), post));
  exec_facts facts{c->at.head->project, c->at.name(), c->at.head->who.username};
  facts.interactive = plan->interactive;
  if (post.getRecordOutput()) facts.output = exec_output::recording;
  auto operation = exec_operation(c->at.head, type_of(records, c->at.head->project, c->at.name()), c->at.name(), post);
  return ask<operation_record>(c->at, role::operations, std::move(operation))
      .then([c, plan, facts = std::move(facts)](operation_record&& record) mutable {
        auto id = id_of(record);
        facts.operation = std::move(record);
        auto& context = c->at.of->context;
        bool interactive = facts.interactive, recorded = facts.output == exec_output::recording;
        auto sits = std::make_shared<seat>(c->at, streams_of(facts));
        sits->begin(sinks_in(c->params<params_type>(), interactive));
        auto streams = std::make_shared<exec_streams>(context, facts, plan, c->at.head);
        context.streams.open(id, facts.owner, {}, {}, streams);
        c->with().io.post([streams, sockets = sits->sockets()] { streams->start_with(sockets); });
        auto results = c->results<bus::Instance::ExecResults>();
        if (!recorded) results.setStdin(sits->input());
        results.setProcess(kj::heap<process>(std::move(sits), id, interactive));
        auto where = c->at;
        where.names = {id};
        results.setOperation(handle_of<bus::Operation>(where));
      });
}

kj::Promise<void> attach_to_operation(const call_ptr& c) {
  using params_type = bus::Operation::AttachParams;
  return ask<operation_record>(c->at, role::operations, find_operation{c->at.name()})
      .then([c](operation_record&& record) {
        value_of(judge_attach(c->with().db.read(), c->at.head->who, record));
        auto params = c->params<params_type>();
        auto sits = std::make_shared<seat>(c->at, std::vector<std::string>{"0", "1", "2", "control"});
        auto [ticket, seated] = make_ticket<std::vector<std::string>>();
        c->at.of->context.streams.sit_down(
            c->at.name(), c->at.head->who.username, {params.getWidth(), params.getHeight()}, sits->sockets(),
            [back = ticket](outcome<std::vector<std::string>> names) { back->fill(std::move(names)); });
        return seated.then([c, sits](std::vector<std::string>&& names) {
          bool interactive = std::find(names.begin(), names.end(), "1") == names.end();
          sits->begin(sinks_in(c->params<params_type>(), interactive));
          auto results = c->results<bus::Operation::AttachResults>();
          results.setStdin(sits->input());
          results.setInteractive(interactive);
          results.setProcess(kj::heap<process>(sits, c->at.name(), interactive));
        });
      });
}

} // namespace troupe::on_bus

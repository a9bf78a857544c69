#include "actors/operations/operations.hpp"
#include "actors/records/error_record.hpp"
#include "messages/json_plan.hpp"

namespace troupe {
namespace {

void encode_steps(capnp::List<mail::Step>::Builder into, const std::vector<saga_step>& from) {
  for (unsigned i = 0; i < into.size(); ++i) encode(into[i], from[i]);
}

void encode_saga(mail::BeginSaga::Builder into, const saga& from) {
  into.setKind(from.kind);
  into.setDescription(from.description);
  auto resources = into.initResources(count(from.resources));
  for (unsigned i = 0; i < resources.size(); ++i) {
    resources[i].setName(from.resources[i].first);
    fill(resources[i].initItems(count(from.resources[i].second)), from.resources[i].second);
  }
  into.setEntity(from.entity);
  into.setMetadata(from.metadata);
  into.setMayCancel(from.may_cancel);
  encode_steps(into.initBefore(count(from.before)), from.before);
  encode(into.initCommit(), from.commit);
  encode_steps(into.initAfter(count(from.after)), from.after);
  fill(into.initAtRestart(count(from.at_restart)), from.at_restart);
}

} // namespace

void encode(mail::Step::Builder into, const saga_step& from) {
  into.setKind(from.kind);
  fill(into.initArgs(count(from.args)), from.args);
}

saga_step decode(mail::Step::Reader from) { return {text(from.getKind()), to_map(from.getArgs())}; }

saga_step typed_step(std::string kind, capnp::DynamicStruct::Reader arguments) {
  saga_step out{std::move(kind), {}};
  for (auto& plan : json_detail::plan_of(arguments.getSchema())) {
    auto value = text(arguments.get(plan.field).as<capnp::Text>());
    if (!value.empty() || !plan.omit_empty) out.args.emplace(plan.name, std::move(value));
  }
  return out;
}

void read_arguments(const saga_step& step, capnp::DynamicStruct::Builder into) {
  for (auto& plan : json_detail::plan_of(into.getSchema()))
    if (auto at = step.args.find(plan.name); at != step.args.end())
      into.set(plan.field, capnp::Text::Reader{at->second});
}

step_done::step_done(const step_result& result)
    : command{[&](mail::StepDone::Builder m) {
                encode(m.initMore(), result.more);
                fill(m.initMetadata(count(result.metadata)), result.metadata);
              },
              internal_header(), words_in(result.more)} {}

begin_saga::begin_saga(const saga& what)
    : command{[&](auto m) { encode_saga(m, what); }, what.head, words_in(what.commit) + 256}, owner_{what.owner},
      admit_{what.admit}, input_{what.input} {}

std::shared_ptr<const saga> begin_saga::what() const {
  auto m = **this;
  auto out = std::make_shared<saga>(saga{.kind = text(m.getKind()),
                                         .description = text(m.getDescription()),
                                         .head = head,
                                         .entity = text(m.getEntity()),
                                         .metadata = text(m.getMetadata()),
                                         .may_cancel = m.getMayCancel(),
                                         .commit = decode(m.getCommit()),
                                         .owner = owner_,
                                         .admit = admit_,
                                         .at_restart = to_vector(m.getAtRestart()),
                                         .input = input_});
  for (auto each : m.getResources()) out->resources.emplace_back(text(each.getName()), to_vector(each.getItems()));
  for (auto step : m.getBefore()) out->before.push_back(decode(step));
  for (auto step : m.getAfter()) out->after.push_back(decode(step));
  return out;
}

finish_live::finish_live(const std::string& id, bool succeeded, const error& why, const config_map& metadata)
    : command{[&](mail::FinishOperation::Builder m) {
        m.setId(id);
        m.setSucceeded(succeeded);
        fill(m.initError(), why);
        fill(m.initMetadata(count(metadata)), metadata);
      }} {}

error finish_live::why() const { return error_of((*this)->getError()); }

operation_progress::operation_progress(const std::string& id, const std::string& key, const std::string& text,
                                       const std::string& unit, uint64_t done, uint64_t total)
    : command{[&](auto m) {
        m.setId(id);
        m.setKey(key);
        m.setText(text);
        m.setUnit(unit);
        m.setDone(done);
        m.setTotal(total);
      }} {}

operation_progress operation_progress::of(const std::string& id) const {
  auto m = **this;
  return {id, m.getKey(), m.getText(), m.getUnit(), m.getDone(), m.getTotal()};
}

} // namespace troupe

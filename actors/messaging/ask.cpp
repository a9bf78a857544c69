#include "actors/messaging/ask.hpp"

#include "runtime/actor_error.hpp"
#include "runtime/awaited.hpp"

#include <caf/detail/behavior_impl.hpp>
#include <caf/event_based_actor.hpp>

namespace troupe {
namespace {

response response_in(const caf::type_erased_tuple& answer) {
  if (answer.match_elements<caf::error>()) return {{}, answer.get_as<caf::error>(0)};
  return {answer.match_elements<letter>() ? answer.get_as<letter>(0) : letter{}, {}};
}

// A behaviour for any answer: `caf::others` is for blocking actors only.
class any_answer final : public caf::detail::behavior_impl {
public:
  explicit any_answer(std::function<void(const response&)> then) : then_{std::move(then)} {}

  using behavior_impl::invoke;
  caf::match_case::result invoke(caf::detail::invoke_result_visitor& result, caf::type_erased_tuple& answer) override {
    then_(response_in(answer));
    result(); // without it CAF takes the answer for one that nobody expected
    return caf::match_case::match;
  }

private:
  std::function<void(const response&)> then_;
};

} // namespace

std::optional<error> response::problem() const { return why ? std::optional{from_caf(why)} : std::nullopt; }

void ask_untyped(caf::event_based_actor* self, const caf::actor& whom, letter request,
                 std::function<void(const response&)> then) {
  auto handle = self->request(whom, caf::infinite, std::move(request));
  caf::behavior answered;
  answered.assign(caf::intrusive_ptr<caf::detail::behavior_impl>{new any_answer{std::move(then)}, false});
  self->add_multiplexed_response_handler(handle.id(), std::move(answered));
}

void ask_for(const sure_promise& promise, caf::event_based_actor* self, const caf::actor& whom, letter request) {
  ask_untyped(self, whom, std::move(request), [promise](const response& answer) {
    answer.why ? promise.deliver(answer.why) : promise.deliver(answer.what);
  });
}

void tell(caf::event_based_actor* self, const caf::actor& whom, letter request) {
  ask_untyped(self, whom, std::move(request), [](const response& answer) {
    if (auto why = answer.problem()) log().error("{}", why->message);
  });
}

response ask_and_wait(caf::actor_system& system, const caf::actor& whom, letter request) {
  awaited<response> answer;
  system.spawn<caf::hidden>([whom, request = std::move(request), answer](caf::event_based_actor* self) {
    ask_untyped(self, whom, request, answer);
  });
  return answer.get();
}

} // namespace troupe

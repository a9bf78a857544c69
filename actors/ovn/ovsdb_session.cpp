#include "actors/ovn/ovsdb_session.hpp"

namespace troupe {

void ovsdb_session::open(const outcome<ovsdb_endpoint>& endpoint, ovsdb_schema schema) {
  if (client_ && endpoint == endpoint_ && schema.data() == schema_) return;
  stop_client();
  if (!endpoint) {
    problem_ = "an unknown address: " + endpoint.error().message;
    return raise_warning(with_, warning_, "", "/1.0", problem().message);
  }
  endpoint_ = *endpoint;
  schema_ = schema.data();
  problem_ = address() + ": It does not answer";
  lost_at_ = std::chrono::steady_clock::now();
  auto forward = [weak = weak_from_this(), actor = handle_of(self_), generation = generation_](ovsdb_event event) {
    post(actor, resume{[weak, generation, moved = std::make_shared<ovsdb_event>(std::move(event))] {
           if (auto me = weak.lock(); me && me->generation_ == generation) me->handle(std::move(*moved));
         }});
  };
  client_ = std::make_shared<ovsdb_client>(endpoint_, schema, forward);
}

void ovsdb_session::stop_client() {
  ++generation_;
  is_connected_ = false;
  replica_ = {};
  if (client_) static_cast<void>(with_.blocking.submit([ending = std::move(client_)]() mutable { ending.reset(); }));
}

void ovsdb_session::close() {
  stop_client();
  warned_.clear();
  resolve_warning(with_, warning_, "", "/1.0");
}

error ovsdb_session::problem() const {
  return {fault::unavailable, std::string{"Cannot reach "} + title_ + " at " + problem_};
}

// An election among the database's servers raises no warning.
void ovsdb_session::handle(ovsdb_event event) {
  constexpr std::chrono::seconds warn_after{3};
  auto now = std::chrono::steady_clock::now();
  bool is_new = event.what == ovsdb_event::connected;
  if (event.what == ovsdb_event::disconnected) {
    problem_ = event.problem;
    if (std::exchange(is_connected_, false)) lost_at_ = now;
    if (now - lost_at_ >= warn_after && warned_.empty())
      raise_warning(with_, warning_, "", "/1.0", warned_ = problem().message);
  } else if (is_new) {
    is_connected_ = true;
    replica_ = {};
    warned_.clear();
    resolve_warning(with_, warning_, "", "/1.0");
  }
  changed_(replica_.apply(std::move(event.changes)), is_new);
}

void ovsdb_session::transact(const ovsdb_transaction& change, std::function<void(const outcome<void>&)> then) {
  if (change.operations().empty()) return then({});
  if (!client_) return then(tl::unexpected{problem()});
  client_->transact(change.operations(), [actor = handle_of(self_), then = std::move(then)](const outcome<void>& done) {
    post(actor, resume{[then, done] { then(done); }});
  });
}

} // namespace troupe

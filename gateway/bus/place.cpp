#include "gateway/bus/place.hpp"

#include "actors/records/records.hpp"
#include "gateway/bus/check.hpp"
#include "gateway/bus/error.hpp"
#include "gateway/bus/forwarding.hpp"
#include "gateway/bus/judge.hpp"
#include "gateway/bus/methods.hpp"
#include "gateway/trust/refusals.hpp"
#include "messages/cancellation.hpp"

#include <algorithm>

namespace troupe::on_bus {
namespace {

constexpr size_t handles_max = 65536; // of one session

// From the start of a call to its answer, or to its end without one.
class work {
public:
  explicit work(session_ptr of) : of_{std::move(of)} {
    of_->most_at_work = std::max(of_->most_at_work, ++of_->at_work);
    of_->share.called(of_.get());
  }
  ~work() noexcept(false) {
    --of_->at_work;
    if (of_->on_answered) of_->on_answered();
  }
  KJ_DISALLOW_COPY(work);

private:
  session_ptr of_;
};

void tell_of(const method_facts& method, const place& at, const kj::Exception& why) {
  log_refusal({method.name, method.reads, at.project(), at.head->who, why.getDescription().cStr()});
}

// Every noun's handle: which code serves a call is the method table's business.
class handle final : public cancellable<dynamic_server> {
public:
  handle(capnp::InterfaceSchema type, place where) : cancellable{type}, where_{std::move(where)} {
    ++where_.of->handles;
  }
  ~handle() noexcept(false) { --where_.of->handles; }

  kj::Promise<void> call(capnp::InterfaceSchema::Method method,
                         capnp::CallContext<capnp::DynamicStruct, capnp::DynamicStruct> context) override {
    auto* facts = find_method(method.getContainingInterface().getProto().getId(), method.getOrdinal());
    if (!facts || !facts->run) refuse(fault::unsupported, "This method is not supported yet");
    auto counted = facts->waits ? kj::Own<work>{} : kj::heap<work>(where_.of);
    activity::engagement engaged{where_.of->doings};
    try {
      value_of(judge(*facts, where_));
      auto admitted = where_;
      auto stream = value_of(admit_call(*facts, admitted));
      check_texts(context.getParams());
      auto call = std::make_shared<on_bus::call>(on_bus::call{std::move(admitted), type(), method, context});
      auto answered = run_in_cluster(*facts, call);
      if (call->ends_with_caller) allow_cancellation();
      if (!facts->reads)
        answered = answered.catch_([facts, at = where_](kj::Exception&& refused) {
          tell_of(*facts, at, refused);
          kj::throwFatalException(kj::mv(refused));
        });
      return answered.attach(kj::mv(counted), kj::mv(engaged), kj::mv(stream));
    } catch (const kj::Exception& refused) {
      tell_of(*facts, where_, refused);
      throw;
    } catch (const std::exception& broken) { // malformed stored data; never the end of the daemon
      log().error("{}: {}", facts->name, broken.what());
      refuse(fault::internal, "The call could not be handled");
    }
  }

private:
  place where_;
};

} // namespace

std::string place::key() const { return in_project(head->project, name()); }

place place::below(std::string name) const {
  auto out = *this;
  out.names.push_back(std::move(name));
  return out;
}

place place::beside(std::string name) const {
  auto out = *this;
  out.names.back() = std::move(name);
  return out;
}

capnp::DynamicCapability::Client make_handle(capnp::InterfaceSchema type, const place& where) {
  if (where.of->handles >= handles_max) refuse(fault::too_large, "This session has too many handles");
  return capnp::Capability::Client{kj::heap<handle>(type, where)}.castAs<capnp::DynamicCapability>(type);
}

} // namespace troupe::on_bus

#include "gateway/bus/login.hpp"

#include <string>
#include <utility>

namespace troupe::on_bus {
namespace {

class login_server final : public bus::Bus::Server {
public:
  login_server(std::function<kj::Promise<bus::Bus::Client>(const std::string&)> login, std::function<void()> refuse)
      : login_{std::move(login)}, refuse_{std::move(refuse)} {}

  DispatchCallResult dispatchCall(uint64_t type, uint16_t method,
                                  capnp::CallContext<capnp::AnyPointer, capnp::AnyPointer> context) override {
    auto schema = capnp::Schema::from<bus::Bus>();
    if (type == schema.getProto().getId() && method == schema.getMethodByName("login").getOrdinal() && login_)
      return bus::Bus::Server::dispatchCall(type, method, context);
    refuse_();
    throw KJ_EXCEPTION(DISCONNECTED, "forbidden: not authorized");
  }

private:
  kj::Promise<void> login(LoginContext context) override {
    return std::exchange(login_, nullptr)(context.getParams().getToken().cStr())
        .then([context](bus::Bus::Client&& root) mutable { context.getResults().setBus(kj::mv(root)); });
  }

  std::function<kj::Promise<bus::Bus::Client>(const std::string&)> login_;
  std::function<void()> refuse_;
};

} // namespace

capnp::Capability::Client login_root(std::function<kj::Promise<bus::Bus::Client>(const std::string&)> login,
                                     std::function<void()> refuse) {
  return kj::heap<login_server>(std::move(login), std::move(refuse));
}

} // namespace troupe::on_bus

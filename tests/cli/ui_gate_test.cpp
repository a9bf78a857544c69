#include "cli/ui/gate.hpp"

#include "tests/support/catch.hpp"

namespace troupe {
namespace {

std::string status_of_visit(relay_gate& gate, const std::string& link, relay_gate::moment when) {
  message_head request{.method = "GET", .target = link.substr(link.find("/ui/")), .headers = {{"host", "localhost"}}};
  return gate.judge(request, when, [] { return std::optional<uid_t>{}; }).value_or("").substr(9, 3);
}

} // namespace

TEST_CASE("a link of the relay ends after ten minutes") {
  auto gate = std::move(relay_gate::make("8080").value());
  relay_gate::moment made{};
  auto early = gate->new_link(made).value(), late = gate->new_link(made).value();
  CHECK(status_of_visit(*gate, early, made + std::chrono::seconds{599}) == "200");
  CHECK(status_of_visit(*gate, late, made + std::chrono::seconds{600}) == "403");
}

} // namespace troupe

#include "cli/cluster/form/wait.hpp"
#include "cli/cluster/membership.hpp"
#include "cli/cluster/pem_file.hpp"
#include "cli/cluster/runs.hpp"

#include <fstream>
#include <iostream>

namespace troupe {

using nlohmann::json;

namespace {

void print_line(const std::string& line) { std::cout << line << '\n'; }

outcome<json> typed_member_config(const invocation& call) {
  auto out = json::array();
  for (auto& owner : member_key_owners)
    for (auto& typed : call.all(owner.option)) {
      auto entry = read_member_key(owner, typed);
      if (!entry) return call.misuse(entry.error().message);
      out.push_back(std::move(*entry));
    }
  return out;
}

/// A remote is known by its certificate, so the old one would lock us out.
outcome<void> remember_certificate(const remote& on, const std::string& pem) {
  auto& path = on.at.http().where().server_certificate;
  if (path.empty() || std::ofstream{path, std::ios::binary} << pem << std::flush) return {};
  return fail_errno(errno, "The cluster has the new certificate, but it cannot be written to " + path);
}

} // namespace

outcome<void> run_cluster_enable(const invocation& call) {
  auto found = find_remote(call, call.text("NAME"));
  if (!found) return tl::unexpected{found.error()};
  if (found->name.empty()) return call.misuse("NAME is missing");
  return become_member(found->on.at, {{"server_name", found->name}, {"server_address", call.text("--address")}})
      .map(print_line);
}

outcome<void> run_cluster_join(const invocation& call) {
  auto token = call.text("TOKEN");
  if (token.empty() != call.flag("--wait")) return call.misuse("Specify either TOKEN or --wait");
  if (!token.empty() && call.flag("--name"))
    return call.misuse("--name requires --wait: a token already contains the name");
  auto config = typed_member_config(call);
  if (!config) return tl::unexpected{config.error()};
  server daemon{call.dir};
  json wish{{"server_address", call.text("--address")}, {"member_config", *config}};
  if (call.flag("--witness")) wish["witness"] = true;
  if (call.flag("--wait")) {
    wish["server_name"] = call.flag("--name") ? call.text("--name") : usual_member_name();
    return join_when_picked(daemon, wish).map(print_line);
  }
  if (token == "-" && !(std::cin >> token)) return fail(fault::invalid, "There is no token on the standard input");
  wish["cluster_token"] = token;
  return become_member(daemon, wish).map(print_line);
}

outcome<void> run_cluster_update_certificate(const invocation& call) {
  auto& words = call.words;
  size_t first_file = words[0].ends_with(':') ? 1 : 0;
  if (words.size() != first_file + 2) return call.misuse("Specify two files: the certificate and its key");
  auto found = find_remote(call, first_file == 0 ? "" : words[0]);
  if (!found) return tl::unexpected{found.error()};
  auto certificate = read_pem_file(words[first_file]), key = read_pem_file(words[first_file + 1]);
  if (!certificate) return tl::unexpected{certificate.error()};
  if (!key) return tl::unexpected{key.error()};
  auto done = found->on.at.change("PUT", "/1.0/cluster/certificate",
                                  {{"cluster_certificate", *certificate}, {"cluster_certificate_key", *key}});
  return done ? remember_certificate(found->on, *certificate) : tl::unexpected{done.error()};
}

} // namespace troupe

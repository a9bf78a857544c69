#include "cli/remote/remote.hpp"

#include "cli/remote/configuration.hpp"
#include "cli/remote/tokens.hpp"
#include "messages/try.hpp"

#include <filesystem>
#include <unistd.h>

namespace troupe {
namespace {

constexpr std::string_view https = "https://";

constexpr std::string_view users_socket = "/user/unix.socket";

/// A user who may not open the administrators' socket gets that of a multi-user host.
std::string local_socket(const std::string& dir) {
  auto usual = dir + "/unix.socket", of_users = dir + std::string{users_socket};
  bool denied = ::access(usual.c_str(), W_OK) != 0 && errno == EACCES;
  return denied && ::access(of_users.c_str(), W_OK) == 0 ? of_users : usual;
}

remote remote_at(endpoint where, const std::string& typed_project, std::string project, std::string name) {
  if (project == "default" && where.socket.ends_with(users_socket)) project = "user-" + std::to_string(::getuid());
  return {server{std::move(where)}, typed_project.empty() ? project : typed_project, std::move(name)};
}

} // namespace

endpoint https_endpoint(std::string_view url) {
  auto authority = url.substr(https.size());
  authority = authority.substr(0, authority.find('/'));
  auto bracket = authority.rfind(']');
  auto colon = authority.find(':', bracket == std::string_view::npos ? 0 : bracket);
  endpoint at;
  at.port = colon == std::string_view::npos ? "443" : authority.substr(colon + 1);
  at.host = authority.substr(0, colon);
  if (at.host.starts_with('[')) at.host = at.host.substr(1, at.host.size() - 2);
  return at;
}

outcome<endpoint> endpoint_of(const client_configuration& known, const remote_entry& entry, const std::string& dir) {
  auto subject = "The remote \"" + entry.name + "\" ";
  if (entry.has_only_images())
    return fail(fault::unsupported, subject + "is an image server; to see the other remotes: troupe remote list");
  if (entry.address.starts_with("unix:")) {
    auto path = entry.address.substr(5);
    if (path.starts_with("//")) path.erase(0, 2);
    return endpoint{path.empty() ? local_socket(dir) : path};
  }
  if (!entry.address.starts_with(https))
    return fail(fault::invalid, subject + "has no https:// or unix:// address, but \"" + entry.address + "\"");
  if (!entry.auth_type.empty() && entry.auth_type != "tls" && entry.auth_type != "oidc" && entry.auth_type != "bearer")
    return fail(fault::unsupported,
                subject + "authenticates with " + entry.auth_type +
                    ", which this client does not support: use lxc, or add the remote again with a token");
  auto at = https_endpoint(entry.address);
  at.remote = entry.name;
  std::error_code ignored;
  auto there = [&](const std::string& path) { return std::filesystem::exists(path, ignored) ? path : std::string{}; };
  at.server_certificate = there(known.server_certificate(entry.name));
  if (entry.is_public) return at;
  at.tokens = tokens_of_environment();
  if (!at.tokens && entry.auth_type == "oidc") at.tokens = oidc_tokens_of(known, entry.name, ::isatty(STDERR_FILENO));
  if (at.tokens) return at;
  at.client_certificate = there(known.client_certificate());
  if (!at.client_certificate.empty()) at.client_key = known.client_key();
  return at;
}

std::string remote::url(const std::string& path, const std::string& query) const {
  return path + "?project=" + percent_encoded(project) + (member.empty() ? "" : "&target=" + percent_encoded(member)) +
         (query.empty() ? "" : "&" + query);
}

outcome<remote_name> find_remote(const invocation& call, std::string_view typed) {
  auto words = split_name(typed);
  auto& project = call.text("--project");
  if (bool here = call.means_this_host(typed); !words.has_remote && (here || (call.dir_is_named && !project.empty())))
    return remote_name{remote_at({local_socket(call.dir)}, project, "default", "local"), words.name};
  auto known = client_configuration::load(); // also where the folder is named: `project switch` keeps its choice there
  if (!known) return tl::unexpected{known.error()};
  if (!words.has_remote) words.remote = call.dir_is_named ? "local" : known->default_remote();
  auto entry = TRY(known->find(words.remote));
  auto at = TRY(endpoint_of(*known, entry, call.dir));
  return remote_name{remote_at(std::move(at), project, entry.project, entry.name), words.name};
}

} // namespace troupe

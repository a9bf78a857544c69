#include "cli/list/list.hpp"
#include "cli/remote/configuration.hpp"
#include "cli/remote/runs.hpp"

#include <filesystem>
#include <iostream>

namespace troupe {

using nlohmann::json;

namespace {

std::string word(const json& remote, const char* key) { return remote[key] == true ? "YES" : "NO"; }
std::string text_cell(const json& remote, const char* key) { return remote[key].get<std::string>(); }

constexpr column remote_columns[] = {
    {'n', "NAME",
     [](const json& each) { return text_cell(each, "name") + (each["current"] == true ? " (current)" : ""); }},
    {'u', "URL", [](const json& each) { return text_cell(each, "address"); }},
    {'p', "PROTOCOL", [](const json& each) { return text_cell(each, "protocol"); }},
    {'P', "PROJECT", [](const json& each) { return text_cell(each, "project"); }},
    {'o', "PUBLIC", [](const json& each) { return word(each, "public"); }},
    {'s', "STATIC", [](const json& each) { return word(each, "static"); }},
};

outcome<void> want_changeable(const client_configuration& known, const std::string& name) {
  auto entry = known.find(name);
  if (!entry) return tl::unexpected{entry.error()};
  if (entry->is_built_in) return fail(fault::invalid, "The remote \"" + name + "\" is built in and cannot be changed");
  return {};
}

} // namespace

outcome<void> run_remote_list(const invocation& call) {
  auto known = client_configuration::load();
  if (!known) return tl::unexpected{known.error()};
  auto rows = json::array();
  for (auto& each : known->remotes())
    rows.push_back({{"name", each.name},
                    {"address", each.address},
                    {"protocol", each.protocol},
                    {"project", each.project},
                    {"public", each.is_public},
                    {"static", each.is_built_in},
                    {"current", each.name == known->default_remote()}});
  return print_list(call, remote_columns, rows);
}

outcome<void> run_remote_default(const invocation&) {
  auto known = client_configuration::load();
  if (!known) return tl::unexpected{known.error()};
  std::cout << known->default_remote() << '\n';
  return {};
}

outcome<void> run_remote_switch(const invocation& call) {
  auto name = split_name(call.text("REMOTE") + ":").remote; // "office:" is the same
  return client_configuration::update([&](client_configuration& known) -> outcome<void> {
    auto entry = known.find(name);
    if (!entry) return tl::unexpected{entry.error()};
    if (entry->has_only_images())
      return fail(fault::invalid, "The remote \"" + name + "\" is an image server and cannot be the default");
    known.set_default(name);
    return {};
  });
}

outcome<void> run_remote_rename(const invocation& call) {
  auto &from = call.text("REMOTE"), &to = call.text("NAME");
  return client_configuration::update([&](client_configuration& known) -> outcome<void> {
    if (auto fine = want_changeable(known, from); !fine) return fine;
    if (known.find(to)) return fail(fault::already_exists, "The remote \"" + to + "\" already exists");
    if (to.empty() || to.find_first_of(":/") != std::string::npos)
      return call.misuse("A remote's name must not contain : or /");
    std::error_code none;
    std::filesystem::rename(known.server_certificate(from), known.server_certificate(to), none);
    std::filesystem::rename(known.oidc_tokens(from), known.oidc_tokens(to), none);
    known.rename(from, to);
    return {};
  });
}

outcome<void> run_remote_set_url(const invocation& call) {
  return client_configuration::update([&](client_configuration& known) -> outcome<void> {
    auto entry = known.find(call.text("REMOTE"));
    if (!entry) return tl::unexpected{entry.error()};
    if (auto fine = want_changeable(known, entry->name); !fine) return fine;
    entry->address = call.text("URL");
    known.put(*entry);
    return {};
  });
}

outcome<void> run_remote_remove(const invocation& call) {
  auto& name = call.text("REMOTE");
  return client_configuration::update([&](client_configuration& known) -> outcome<void> {
    if (auto fine = want_changeable(known, name); !fine) return fine;
    if (known.default_remote() == name)
      return fail(fault::in_use,
                  "The remote \"" + name + "\" is the default; change that first: troupe remote switch local");
    std::error_code none;
    std::filesystem::remove(known.server_certificate(name), none);
    std::filesystem::remove(known.oidc_tokens(name), none);
    known.remove(name);
    return {};
  });
}

} // namespace troupe

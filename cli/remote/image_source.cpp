#include "cli/remote/image_source.hpp"

#include "cli/remote/configuration.hpp"
#include "cli/remote/registry.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

namespace troupe {

using nlohmann::json;

namespace {

constexpr std::string_view usual_image = "default"; // of "ubuntu:"

bool is_for_vms(const json& alias_or_image) {
  return alias_or_image.contains("type") && alias_or_image["type"] == "virtual-machine";
}

/// An alias, or the beginning of a fingerprint.
outcome<found_image> find_here(const remote& on, const std::string& name, const client_configuration& known) {
  auto path = on.url("/1.0/images/aliases/" + percent_encoded(name));
  if (auto alias = on.at.get(path)) return found_image{{{"type", "image"}, {"alias", name}}, is_for_vms(*alias)};
  auto image = on.at.get(on.url("/1.0/images/" + percent_encoded(name)));
  if (image)
    return found_image{{{"type", "image"}, {"fingerprint", image->value("fingerprint", name)}}, is_for_vms(*image)};
  if (image.error().code != fault::not_found) return tl::unexpected{image.error()};
  std::string hint = "troupe image list shows the available images";
  if (auto other = known.find(name); other && other->protocol == "simplestreams")
    hint = "\"" + name + "\" is an image server: " + name + ":24.04";
  else if (known.find("images"))
    hint += "; images:" + name + " downloads it from the public image server";
  return fail(fault::not_found, "There is no image \"" + name + "\" on this server: " + hint);
}

/// Where the other server can be reached from elsewhere, and by which certificate it is known.
outcome<void> add_address(json& source, const remote& from, const client_configuration& known,
                          const remote_entry& entry) {
  if (entry.address.starts_with("https://")) {
    source["server"] = entry.address;
    source["certificate"] = read_whole_file(known.server_certificate(entry.name)).value_or("");
    return {};
  }
  auto about = TRY(from.at.get("/1.0"));
  auto& environment = about["environment"];
  auto addresses = environment.value("addresses", json::array());
  if (addresses.empty())
    return fail(fault::wrong_state,
                "Other servers cannot reach the remote \"" + entry.name + "\": set core.https_address on it first");
  source["server"] = "https://" + addresses[0].get<std::string>();
  source["certificate"] = environment.value("certificate", "");
  return {};
}

outcome<found_image> find_elsewhere(const remote& from, const std::string& name, const client_configuration& known,
                                    const remote_entry& entry) {
  auto alias = from.at.get(from.url("/1.0/images/aliases/" + percent_encoded(name)));
  auto wanted = alias ? alias->value("target", name) : name;
  auto image = TRY(from.at.get(from.url("/1.0/images/" + percent_encoded(wanted))));
  json source{{"type", "image"}, {"mode", "pull"}, {"protocol", "lxd"}};
  auto fingerprint = image.value("fingerprint", "");
  if (image.value("public", false)) {
    source[alias ? "alias" : "fingerprint"] = alias ? name : fingerprint;
  } else {
    source["fingerprint"] = fingerprint;
    auto secret =
        TRY(from.at.request({.method = "POST", .target = from.url("/1.0/images/" + fingerprint + "/secret")}));
    source["secret"] = secret.value("/metadata/metadata/secret"_json_pointer, "");
  }
  TRY(add_address(source, from, known, entry));
  return found_image{source, is_for_vms(image)};
}

outcome<json> find_in_registry(const client_configuration& known, const std::string& typed) {
  auto words = split_name(typed);
  auto entry = known.find(words.remote);
  if (!entry || entry->address == "https://docker.io") return registry_source(words.name);
  auto source = TRY(registry_source(entry->address, words.name));
  source["certificate"] = read_whole_file(known.server_certificate(entry->name)).value_or("");
  return source;
}

} // namespace

// "docker" is not a built-in remote, because users may have a server of that name.
bool is_registry_image(const std::string& typed) {
  auto words = split_name(typed);
  auto entry = client_configuration::load().and_then([&](const auto& known) { return known.find(words.remote); });
  return words.has_remote && (entry ? entry->protocol == "oci" : words.remote == "docker");
}

outcome<found_image> find_image_source(const invocation& call, const std::string& typed, const remote& to) {
  auto known = TRY(client_configuration::load());
  auto words = split_name(typed);
  if (is_registry_image(typed)) return found_image{TRY(find_in_registry(known, typed))};
  if (words.has_remote)
    if (auto entry = known.find(words.remote); entry && entry->protocol == "simplestreams")
      return found_image{{{"type", "image"},
                          {"mode", "pull"},
                          {"protocol", "simplestreams"},
                          {"server", entry->address},
                          {"certificate", read_whole_file(known.server_certificate(entry->name)).value_or("")},
                          {"alias", words.name.empty() ? std::string{usual_image} : words.name}}};
  auto from = TRY(find_remote(call, typed));
  if (from.on.at.http().where().text() == to.at.http().where().text()) return find_here(to, words.name, known);
  auto entry = TRY(known.find(from.on.name));
  return find_elsewhere(from.on, words.name, known, entry);
}

} // namespace troupe

#include "cli/base/progress.hpp"
#include "cli/image/recipe.hpp"
#include "cli/image/send.hpp"
#include "cli/list/list.hpp"
#include "cli/list/local_time.hpp"
#include "cli/list/output.hpp"
#include "cli/list/terminal.hpp"
#include "cli/list/text.hpp"
#include "cli/remote/configuration.hpp"
#include "cli/resources/image.hpp"
#include "cli/resources/image_filter.hpp"
#include "cli/resources/kinds.hpp"
#include "cli/resources/runs.hpp"
#include "cli/resources/stream_images.hpp"
#include "cli/resources/verbs.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <iostream>
#include <nlohmann/json.hpp>

namespace troupe {

using nlohmann::json;

namespace {

constexpr size_t short_fingerprint = 12;

constexpr yaml_field image_fields[] = {{"auto_update", yaml_shape::flag},
                                       {"expires_at", yaml_shape::text},
                                       {"profiles", yaml_shape::list},
                                       {"properties", yaml_shape::map},
                                       {"public", yaml_shape::flag}};
constexpr yaml_field alias_fields[] = {{"description", yaml_shape::text}, {"target", yaml_shape::text}};

std::string aliases_of(const json& image, const char* between) {
  std::string out;
  for (auto& alias : image.value("aliases", json::array()))
    out += (out.empty() ? "" : between) + text_of(alias, "name");
  return out;
}

std::string first_alias(const json& image) {
  auto aliases = image.value("aliases", json::array());
  if (aliases.empty()) return {};
  return text_of(aliases[0], "name") + (aliases.size() > 1 ? " (" + std::to_string(aliases.size() - 1) + " more)" : "");
}

std::string property_of(const json& image, const char* key) {
  auto at = image.find("properties");
  return at == image.end() ? std::string{} : text_of(*at, key);
}

std::string time_of(const json& object, const char* key) {
  auto shown = local_time(text_of(object, key));
  return shown.empty() ? "never" : shown;
}

constexpr column image_columns[] = {
    {'l', "ALIAS", first_alias},
    {'L', "ALIASES", [](const json& one) { return aliases_of(one, "\n"); }, false},
    {'f', "FINGERPRINT", [](const json& one) { return text_of(one, "fingerprint").substr(0, short_fingerprint); }},
    {'F', "FINGERPRINT", [](const json& one) { return text_of(one, "fingerprint"); }, false},
    {'p', "PUBLIC", [](const json& one) { return std::string{one.value("public", false) ? "yes" : "no"}; }},
    {'d', "DESCRIPTION", [](const json& one) { return property_of(one, "description"); }},
    {'a', "ARCHITECTURE", [](const json& one) { return text_of(one, "architecture"); }},
    {'t', "TYPE", [](const json& one) { return upper(text_of(one, "type")); }},
    {'s', "SIZE", [](const json& one) { return human_size(one.value("size", uint64_t{0})); }},
    {'u', "UPLOAD DATE", [](const json& one) { return local_time(text_of(one, "uploaded_at")); }},
    {'e', "PROJECT", [](const json& one) { return text_of(one, "project"); }, false},
};

constexpr column alias_columns[] = {
    {'a', "ALIAS", [](const json& one) { return text_of(one, "name"); }},
    {'f', "FINGERPRINT", [](const json& one) { return text_of(one, "target").substr(0, short_fingerprint); }},
    {'t', "TYPE", [](const json& one) { return upper(text_of(one, "type")); }},
    {'d', "DESCRIPTION", [](const json& one) { return text_of(one, "description"); }},
};

/// Lists take a remote and any number of filters. The remote is a word that ends with a colon, or stands before the
/// first filter: "images:debian/12".
struct list_words {
  std::string remote;
  std::vector<std::string> filters;
};

list_words split_words(const invocation& call) {
  list_words out;
  for (auto& word : call.words) word.ends_with(':') ? void(out.remote = word) : out.filters.push_back(word);
  if (!out.remote.empty() || out.filters.empty()) return out;
  auto& first = out.filters.front();
  auto name = split_name(first.substr(0, first.find('=')));
  if (!name.has_remote) return out;
  out.remote = name.remote + ":";
  first.erase(0, out.remote.size());
  return out;
}

/// As the API lists them by themselves.
json aliases_in(const json& images) {
  auto out = json::array();
  for (auto& image : images)
    for (auto& alias : image["aliases"])
      out.push_back({{"name", alias["name"]},
                     {"target", image["fingerprint"]},
                     {"type", image["type"]},
                     {"architectures", json::array({image["architecture"]})},
                     {"description", property_of(image, "description")}});
  return out;
}

outcome<json> read_images(const invocation& call, const std::string& typed, const char* collection) {
  if (is_stream_remote(typed)) {
    auto images = read_stream_images(typed);
    return std::string_view{collection}.ends_with("aliases") ? images.map(aliases_in) : std::move(images);
  }
  auto found = TRY(find_remote(call, typed));
  return found.on.at.get(
      found.on.url(collection, call.flag("--all-projects") ? "recursion=1&all-projects=true" : "recursion=1"));
}

outcome<json> read_filtered(const invocation& call, const char* collection,
                            image_test (*filter)(const std::string& word, bool from_streams)) {
  auto typed = split_words(call);
  auto all = TRY(read_images(call, typed.remote, collection));
  std::vector<image_test> tests;
  tests.reserve(typed.filters.size());
  for (auto& each : typed.filters) tests.push_back(filter(each, is_stream_remote(typed.remote)));
  auto out = json::array();
  for (auto& one : all)
    if (std::ranges::all_of(tests, [&](auto& test) { return test(one); })) out.push_back(std::move(one));
  return out;
}

/// The image that IMAGE names, as the API describes it, also if it is on a simplestreams server.
outcome<json> read_named_image(const invocation& call) {
  auto& typed = call.text("IMAGE");
  if (!is_stream_remote(typed)) return find_named_image(call).and_then(read_resource);
  return read_stream_images(typed).and_then([&](const json& images) {
    return find_stream_image(images, split_name(typed).name, machine_architecture(), call.flag("--vm"));
  });
}

} // namespace

outcome<resource> find_image(const invocation& call, const std::string& typed) {
  if (is_stream_remote(typed))
    return fail(fault::unsupported,
                "This command does not work on an image server. Copy the image first: troupe image copy " + typed +
                    " local:");
  auto found = TRY(find_remote(call, typed));
  if (found.name.empty()) return fail(fault::invalid, "The alias or fingerprint of the image is missing");
  auto alias = found.on.at.get(found.on.url("/1.0/images/aliases/" + percent_encoded(found.name)));
  if (!alias && alias.error().code != fault::not_found) return tl::unexpected{alias.error()};
  auto name = alias ? text_of(*alias, "target") : found.name;
  auto image = found.on.at.get(found.on.url("/1.0/images/" + percent_encoded(name)));
  if (!image && image.error().code == fault::not_found)
    return fail(fault::not_found,
                "There is no image \"" + found.name + "\"; to see the available images: troupe image list");
  if (!image) return tl::unexpected{image.error()};
  auto fingerprint = text_of(*image, "fingerprint");
  return resource{std::move(found.on), "/1.0/images/" + fingerprint, "image", fingerprint, image_fields};
}

outcome<resource> find_named_image(const invocation& call) { return find_image(call, typed_resource(call, "IMAGE")); }

outcome<resource> find_named_alias(const invocation& call) {
  auto found = TRY(find_remote(call, typed_resource(call, "ALIAS")));
  if (found.name.empty()) return fail(fault::invalid, "The alias is missing");
  return resource{std::move(found.on), "/1.0/images/aliases/" + percent_encoded(found.name), "alias", found.name,
                  alias_fields};
}

outcome<void> run_image_list(const invocation& call) {
  auto all = TRY(read_filtered(call, "/1.0/images", image_filter));
  std::vector<column> columns{std::begin(image_columns), std::end(image_columns)};
  columns.back().usual = call.flag("--all-projects");
  return print_list(call, columns, all);
}

outcome<void> run_alias_list(const invocation& call) {
  auto all = read_filtered(call, "/1.0/images/aliases", alias_filter);
  return all ? print_list(call, alias_columns, *all) : tl::unexpected{all.error()};
}

outcome<void> run_alias_create(const invocation& call) {
  auto alias = TRY(find_named_alias(call));
  auto& typed = call.text("ALIAS");
  auto image = TRY(find_image(call, typed.substr(0, typed.size() - alias.name.size()) + call.text("IMAGE")));
  return create_resource(alias.on, "/1.0/images/aliases",
                         {{"name", alias.name}, {"target", image.name}, {"description", call.text("--description")}});
}

outcome<void> run_image_show(const invocation& call) {
  return read_named_image(call).map([](const json& image) { std::cout << to_yaml(image); });
}

outcome<void> run_image_get_property(const invocation& call) {
  return read_named_image(call).map(
      [&](const json& image) { std::cout << for_reader(property_of(image, call.text("KEY").c_str())) << '\n'; });
}

outcome<void> run_image_info(const invocation& call) {
  auto image = TRY(read_named_image(call));
  std::cout << "Fingerprint: " << printable(text_of(image, "fingerprint"))
            << "\nSize: " << human_size(image.value("size", uint64_t{0}))
            << "\nArchitecture: " << printable(text_of(image, "architecture")) << "\nType: " << text_of(image, "type")
            << "\nPublic: " << (image.value("public", false) ? "yes" : "no")
            << "\nCreated: " << time_of(image, "created_at") << "\nUploaded: " << time_of(image, "uploaded_at")
            << "\nExpires: " << time_of(image, "expires_at") << "\nLast used: " << time_of(image, "last_used_at")
            << "\nCached: " << (image.value("cached", false) ? "yes" : "no")
            << "\nAuto update: " << (image.value("auto_update", false) ? "enabled" : "disabled") << '\n';
  auto names = json::array();
  for (auto& alias : image["aliases"]) names.push_back(text_of(alias, "name"));
  std::cout << to_yaml(
      {{"Aliases", names}, {"Profiles", image.value("profiles", json::array())}, {"Properties", image["properties"]}});
  return {};
}

outcome<void> run_image_refresh(const invocation& call) {
  return for_each_name(call, [](const invocation& one_call) -> outcome<void> {
    auto one = TRY(find_named_image(one_call));
    auto done = TRY(one.on.at.change("POST", one.on.url(one.path + "/refresh"), nullptr));
    bool newer = done.value(json::json_pointer{"/metadata/refreshed"}, false);
    std::cout << typed_resource(one_call, "IMAGE") << (newer ? " was refreshed\n" : " is up to date\n");
    return {};
  });
}

} // namespace troupe

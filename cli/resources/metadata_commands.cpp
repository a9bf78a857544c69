#include "cli/resources/metadata_commands.hpp"

#include "cli/base/editor.hpp"
#include "cli/list/terminal.hpp"
#include "cli/resources/kinds.hpp"
#include "cli/resources/verbs.hpp"

#include <iostream>
#include <unistd.h>

namespace troupe {
namespace {

constexpr yaml_field metadata_fields[] = {{"architecture", yaml_shape::text},
                                          {"creation_date", yaml_shape::any},
                                          {"expiry_date", yaml_shape::any},
                                          {"properties", yaml_shape::map},
                                          {"templates", yaml_shape::any}};

outcome<resource> find_metadata(const invocation& call) {
  auto one = TRY(find_named(instance_kind, call));
  return resource{one.on, one.path + "/metadata", "metadata of the instance", one.name, metadata_fields};
}

std::string template_url(const resource& metadata, const invocation& call) {
  return metadata.on.url(metadata.path + "/templates", "path=" + percent_encoded(call.text("TEMPLATE")));
}

outcome<std::string> read_template(const resource& metadata, const invocation& call) {
  std::string text;
  TRY(metadata.on.at.download({.target = template_url(metadata, call), .taker = [&](auto, std::string_view bytes) {
                                 text += bytes;
                                 return outcome<void>{};
                               }}));
  return text;
}

outcome<void> write_template(const resource& metadata, const invocation& call, std::string text) {
  http_call post{"POST", template_url(metadata, call), {{"Content-Type", "application/octet-stream"}}};
  post.body.emplace_back(std::move(text));
  return metadata.on.at.request(post).map([](auto&&) {});
}

outcome<void> list_templates(const resource& metadata, const invocation& call) {
  constexpr column columns[] = {{'f', "FILENAME", [](const nlohmann::json& name) { return name.get<std::string>(); }}};
  return print_list(call, columns, TRY(metadata.on.at.get(metadata.on.url(metadata.path + "/templates"))));
}

outcome<void> show_template(const resource& metadata, const invocation& call) {
  std::cout << for_reader(TRY(read_template(metadata, call)));
  return {};
}

outcome<void> create_template(const resource& metadata, const invocation& call) {
  if (read_template(metadata, call))
    return fail(fault::already_exists, "The template " + call.text("TEMPLATE") + " already exists");
  return write_template(metadata, call, ::isatty(STDIN_FILENO) ? std::string{} : TRY(edit_text("")));
}

outcome<void> edit_template(const resource& metadata, const invocation& call) {
  return write_template(metadata, call, TRY(edit_text(TRY(read_template(metadata, call)))));
}

outcome<void> delete_template(const resource& metadata, const invocation& call) {
  return metadata.on.at.change("DELETE", template_url(metadata, call), nullptr).map([](auto&&) {});
}

constexpr argument metadata_owner{"INSTANCE", argument::kind::required_positional, "name, or REMOTE:NAME"};
constexpr argument metadata_arguments[] = {metadata_owner};
constexpr argument template_list_arguments[] = {metadata_owner, list_format, list_columns};
constexpr argument template_arguments[] = {
    metadata_owner, {"TEMPLATE", argument::kind::required_positional, "file name, like hostname.tpl"}};

constexpr command metadata_table[] = {
    {"config metadata show", "Show an instance's image metadata", metadata_arguments,
     with<find_metadata, show_resource>},
    {"config metadata edit", "Edit the metadata in an editor, or from YAML on stdin", metadata_arguments,
     with<find_metadata, edit_resource>},
    {"config template list", "List an instance's file templates", template_list_arguments,
     with<find_metadata, list_templates>},
    {"config template show", "Print a template", template_arguments, with<find_metadata, show_template>},
    {"config template create", "Create a template, empty or from stdin", template_arguments,
     with<find_metadata, create_template>},
    {"config template edit", "Edit a template in an editor, or replace it from stdin", template_arguments,
     with<find_metadata, edit_template>},
    {"config template delete", "Delete a template", template_arguments, with<find_metadata, delete_template>},
};

} // namespace

std::span<const command> metadata_commands() noexcept { return metadata_table; }

} // namespace troupe

#include "cli/compose/compose.hpp"

#include "cli/compose/conversion.hpp"
#include "cli/compose/names.hpp"
#include "messages/try.hpp"
#include "runtime/base/text.hpp"

namespace troupe::compose {
namespace {

using service_drafts = std::map<std::string, service_draft>;

/// Leaves out the services that cannot run.
service_drafts draft_services(stack_draft& stack) {
  service_drafts out;
  for (const auto& keys : stack.root["services"].members()) {
    if (!keys["image"].is_set() ||
        (keys["image"].peek().is_string() && keys["image"].peek().get<std::string>().empty())) {
      if (!keys["build"].is_set()) keys.invalid("it has no \"image\"");
      keys["build"].refuse(
          "images are not built, so the service cannot run; push one to a registry, and set \"image\"");
      keys.discard();
      continue;
    }
    auto own_name = keys["container_name"].text();
    service_draft service{
        stack, keys, instance_name(own_name.empty() ? stack.source.name + '-' + keys.key() : own_name), {keys.key()}};
    if (!own_name.empty()) service.aliases.insert(own_name);
    out.emplace(keys.key(), std::move(service));
  }
  return out;
}

/// nullptr: it does not run, which is reported.
service_draft* find_dependency(service_drafts& all, const service_draft& user, const section& use,
                               const std::string& key, bool is_required) {
  if (all.contains(key)) return &all.at(key);
  if (!is_required || user.stack.root["services"].peek().contains(key))
    use.warn("the service \"" + key + "\" does not run");
  else
    use.invalid("there is no service \"" + key + "\", or its profile is not active");
  return nullptr;
}

void convert_dependencies(service_drafts& all, service_draft& service) {
  static const text_map conditions{
      {"service_started", "started"}, {"service_healthy", "healthy"}, {"service_completed_successfully", "completed"}};
  for (const auto& use : service.keys["depends_on"].members()) {
    auto condition = use["condition"].text("service_started");
    if (!conditions.contains(condition))
      use["condition"].invalid("it must be service_started, service_healthy or service_completed_successfully");
    else if (auto* other = find_dependency(all, service, use, use.key(), use["required"].flag(true)))
      service.depends_on[other->name] = conditions.at(condition);
  }
  for (const auto& use : service.keys["links"].items()) {
    auto names = use.text(); // SERVICE[:ALIAS]
    if (auto* other = find_dependency(all, service, use, names.substr(0, names.find(':')), true)) {
      service.depends_on.emplace(other->name, "started");
      other->aliases.insert(names.substr(names.find(':') + 1));
    }
  }
}

json instance_entry(service_draft& service) {
  service.keys["profiles"].texts();
  service.config = label_config(service.keys, service.stack.source.known);
  for (auto part :
       {convert_process, convert_environment, convert_limits, convert_networks, convert_ports, convert_mounts})
    part(service);
  json out{{"name", service.name},
           {"image", "docker:" + service.keys["image"].text()},
           {"state", "started"},
           {"config", service.config},
           {"devices", service.devices}};
  if (!service.depends_on.empty()) out["depends_on"] = service.depends_on;
  return out;
}

// The specification gives these no effect.
void discard_unused(stack_draft& stack) {
  stack.root["version"].discard();
  for (const auto& one : stack.root["networks"].members())
    if (!stack.networks.contains(one.key())) one.discard();
  for (const char* kind : {"secrets", "configs"})
    for (const auto& one : stack.root[kind].members())
      if (!stack.files[kind].contains(one.key())) one.discard();
}

} // namespace

outcome<converted_stack> convert(const std::vector<input_file>& files, const options& given, const destination& to) {
  auto source = TRY(load_model(files, given));
  converted_stack out;
  stack_draft stack{source, to, out, {source.root, out.found}};
  stack.root["name"].text();
  out.document["name"] = source.name;
  if (to.knows_origin)
    out.document["origin"] = "compose";
  else
    out.found.warnings.insert(
        "the server is of an older release: it removes the keys and devices that were set by hand");
  convert_volumes(stack);
  auto services = draft_services(stack);
  for (auto& [_, service] : services) convert_dependencies(services, service);
  for (auto& [_, service] : services) out.document["instances"].push_back(instance_entry(service));
  mark_exclusive_disks(stack);
  discard_unused(stack);
  report_unread_keys(stack.root);
  auto missing = joined(source.known.missing, ", ");
  if (!out.found.invalid.empty())
    return fail(fault::invalid,
                joined(out.found.invalid, "; ") + (missing.empty() ? "" : ". These variables are not set: " + missing));
  if (!missing.empty()) out.found.warnings.insert(missing + ": a variable that is not set is read as empty");
  return out;
}

} // namespace troupe::compose

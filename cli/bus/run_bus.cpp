#include "cli/bus/bus_path.hpp"
#include "cli/bus/runs.hpp"
#include "cli/list/list.hpp"
#include "cli/list/output.hpp"
#include "messages/json.hpp"
#include "messages/json_plan.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include <troupe/client.hpp>

#include <algorithm>
#include <capnp/schema-loader.h>
#include <iostream>
#include <nlohmann/json.hpp>
#include <unistd.h>

namespace troupe {

using nlohmann::json;

namespace {

using dynamic_request = capnp::Request<capnp::DynamicStruct, capnp::DynamicStruct>;

// The daemon's own schema, so that this program can call methods that it was built without.
struct remote_schema {
  capnp::SchemaLoader loader;

  explicit remote_schema(bus_client& client) {
    auto described = client.bus().describeRequest().send().wait(client.scope());
    for (auto node : described.getNodes()) loader.load(node);
  }
  capnp::InterfaceSchema of(uint64_t id) { return loader.get(id).asInterface(); }
};

std::string name_of(capnp::Schema type) { return type.getShortDisplayName().cStr(); }

outcome<capnp::InterfaceSchema::Method> find(capnp::InterfaceSchema type, const std::string& name) {
  KJ_IF_MAYBE (method, type.findMethodByName(name)) return *method;
  return fail(fault::invalid,
              name_of(type) + " has no method \"" + name + "\"; see troupe bus describe " + name_of(type));
}

// Words fill the texts; streams the daemon writes to are ours.
outcome<void> fill_words(dynamic_request& request, const bus_step& step) {
  size_t next = 0;
  for (auto field : request.getSchema().getFields()) {
    auto type = field.getType();
    if (type.isText() && next < step.words.size()) request.set(field, step.words[next++].c_str());
    if (type.isInterface() && name_of(type.asInterface()) == "ByteStream") {
      bool errors = field.getProto().getName() == "stderr";
      capnp::Capability::Client sink = sink_into(errors ? STDERR_FILENO : STDOUT_FILENO);
      request.set(field, sink.castAs<capnp::DynamicCapability>(type.asInterface()));
    }
  }
  if (next < step.words.size()) return fail(fault::invalid, step.method + " does not take \"" + step.words[next] + '"');
  return {};
}

// The handle that a call in the middle of a path leads to: the first of its results.
outcome<capnp::DynamicCapability::Client> lead_on(capnp::RemotePromise<capnp::DynamicStruct>& promise,
                                                  capnp::StructSchema results, const std::string& method) {
  for (auto field : results.getFields())
    if (field.getType().isInterface()) return promise.get(field).releaseAs<capnp::DynamicCapability>();
  return fail(fault::invalid, method + " does not return a handle");
}

json to_shown(capnp::DynamicStruct::Reader results) {
  std::string out;
  write_json(out, results);
  auto shown = parse_json(out);
  for (auto field : results.getSchema().getFields()) {
    std::string name = field.getProto().getName().cStr();
    if (field.getType().isInterface() && results.has(field))
      shown[name] = "<" + name_of(field.getType().asInterface()) + ">";
    if (field.getType().isEnum() && !shown.contains(name))
      KJ_IF_MAYBE (known, results.get(field).as<capnp::DynamicEnum>().getEnumerant())
        shown[name] = known->getProto().getName().cStr();
  }
  return shown;
}

// Calls `wait` of the first result that has it: an operation, a process.
json wait_for_it(bus_client& client, capnp::DynamicStruct::Reader results) {
  for (auto field : results.getSchema().getFields()) {
    if (!field.getType().isInterface()) continue;
    KJ_IF_MAYBE (method, field.getType().asInterface().findMethodByName("wait")) {
      auto request = results.get(field).as<capnp::DynamicCapability>().newRequest(*method);
      return to_shown(request.send().wait(client.scope()));
    }
  }
  return {};
}

outcome<void> run_path(bus_client& client, const std::vector<bus_step>& steps, const json& arguments, bool wait) {
  remote_schema schema{client};
  auto root = capnp::Schema::from<bus::Bus>().getProto().getId();
  capnp::Capability::Client plain = client.bus();
  auto at = plain.castAs<capnp::DynamicCapability>(schema.of(root));
  for (size_t i = 0; i < steps.size(); ++i) {
    auto method = TRY(find(at.getSchema(), steps[i].method));
    auto request = at.newRequest(method);
    TRY(fill_words(request, steps[i]));
    bool last = i + 1 == steps.size();
    if (last) TRY(read_json(arguments, request));
    auto promise = request.send();
    if (!last) {
      auto next = TRY(lead_on(promise, method.getResultType(), steps[i].method));
      at = kj::mv(next);
      continue;
    }
    auto results = promise.wait(client.scope());
    auto shown = to_shown(results);
    if (wait)
      if (auto end = wait_for_it(client, results); !end.is_null()) shown = end;
    if (!shown.empty()) std::cout << dump_json(shown, {.indent = 2}) << '\n';
    if (wait && shown.value("state", "succeeded") != "succeeded")
      return fail(fault::backend_failed, shown.value("err", ""));
  }
  return {};
}

outcome<std::string> read_file_named_by(const invocation& call, const char* option) {
  if (call.text(option).empty()) return fail(fault::invalid, "--server requires " + std::string{option});
  return read_whole_file(call.text(option));
}

// The daemon here, or with --server the one there.
outcome<std::unique_ptr<bus_client>> connect(const invocation& call) {
  auto& address = call.text("--server");
  if (address.empty()) return std::make_unique<bus_client>(call.dir + "/bus.socket");
  tls_daemon to{address, {}, {}, {}};
  if (const auto* token = std::getenv("LXD_AUTH_BEARER_TOKEN"); token != nullptr && call.text("--cert").empty())
    to.token = token;
  for (auto [option, text] : {std::pair{"--server-cert", &to.server_certificate}, std::pair{"--cert", &to.certificate},
                              std::pair{"--key", &to.key}}) {
    auto read = TRY(read_file_named_by(call, option));
    *text = std::move(read);
    if (!to.token.empty()) break;
  }
  return std::make_unique<bus_client>(to);
}

struct scalar_name {
  capnp::schema::Type::Which which;
  const char* name;
};
using type_kind = capnp::schema::Type;
constexpr scalar_name scalar_names[] = {
    {type_kind::VOID, "Void"},     {type_kind::BOOL, "Bool"},       {type_kind::INT8, "Int8"},
    {type_kind::INT16, "Int16"},   {type_kind::INT32, "Int32"},     {type_kind::INT64, "Int64"},
    {type_kind::UINT8, "UInt8"},   {type_kind::UINT16, "UInt16"},   {type_kind::UINT32, "UInt32"},
    {type_kind::UINT64, "UInt64"}, {type_kind::FLOAT32, "Float32"}, {type_kind::FLOAT64, "Float64"},
    {type_kind::TEXT, "Text"},     {type_kind::DATA, "Data"},
};

/// The name as the schema writes it: "List(Operation)".
std::string type_name(capnp::Type type) {
  if (type.isList()) return "List(" + type_name(type.asList().getElementType()) + ")";
  if (type.isStruct()) return name_of(type.asStruct());
  if (type.isEnum()) return name_of(type.asEnum());
  if (type.isInterface()) return name_of(type.asInterface());
  for (auto& each : scalar_names)
    if (each.which == type.which()) return each.name;
  return "AnyPointer";
}

/// The type of a field as `bus call` reads and prints it in JSON.
std::string json_type_name(const json_detail::field_plan& plan) {
  if (plan.time) return "Time";
  if (plan.raw) return "JSON";
  auto type = plan.field.getType();
  if (!plan.map) return type_name(type);
  return "Map(" + json_type_name(json_detail::plan_of(type.asList().getElementType().asStruct()).at(1)) + ")";
}

/// The name without its file: "Instances.get$Params".
std::string scoped_name(capnp::Schema type) {
  std::string name = type.getProto().getDisplayName().cStr();
  return name.substr(name.find(':') + 1);
}

/// Prints the fields of the structures, and the values of the enums, that are called `wanted`.
outcome<void> describe_type(bus_client& client, const std::string& wanted) {
  remote_schema schema{client};
  std::vector<std::vector<std::string>> fields, values;
  bool found = false;
  for (auto type : schema.loader.getAllLoaded()) {
    auto name = scoped_name(type);
    auto node = type.getProto();
    if ((name != wanted && name_of(type) != wanted) || (!node.isStruct() && !node.isEnum())) continue;
    found = true;
    if (node.isEnum())
      for (auto each : type.asEnum().getEnumerants()) values.push_back({name, json_detail::name_of(each)});
    else
      for (auto& plan : json_detail::plan_of(type.asStruct()))
        fields.push_back({name, plan.name, json_type_name(plan)});
  }
  if (!found) return fail(fault::not_found, "There is no interface, structure or enum \"" + wanted + "\"");
  if (!values.empty()) print_table({"ENUM", "VALUE"}, values);
  if (values.empty() || !fields.empty()) print_table({"STRUCTURE", "FIELD", "TYPE"}, fields);
  return {};
}

// What `act` throws, as an error.
template <class Act>
outcome<void> guarded(Act act) {
  try {
    return act();
  } catch (const kj::Exception& why) {
    return tl::unexpected{error_of(why)};
  }
}

} // namespace

// A path begins at the project (--project, else "default") unless its first method, after `on`, is one of the bus's
// own.
outcome<void> run_bus_call(const invocation& call) {
  auto steps = TRY(parse_bus_path(call.text("METHOD")));
  auto& typed = call.text("ARGUMENTS");
  auto arguments = parse_json_text(typed.empty() ? "{}" : typed);
  if (!arguments) return fail(fault::invalid, "The arguments are not valid JSON");
  auto first = steps.begin() + (steps.size() > 1 && steps.front().method == "on" ? 1 : 0);
  auto own = capnp::Schema::from<bus::Bus>().findMethodByName(first->method) != nullptr &&
             first->method != "events"; // which is the project's
  auto& project = call.text("--project");
  if (!own) steps.insert(first, {"project", {project.empty() ? "default" : project}});
  return guarded([&]() -> outcome<void> {
    auto client = TRY(connect(call));
    return run_path(*client, steps, *arguments, call.flag("--wait"));
  });
}

outcome<void> run_bus_describe(const invocation& call) {
  auto& wanted = call.text("INTERFACE");
  return guarded([&]() -> outcome<void> {
    auto client = TRY(connect(call));
    auto described = client->bus().describeRequest().send().wait(client->scope());
    std::vector<std::vector<std::string>> rows;
    for (auto type : described.getInterfaces())
      if (wanted.empty() || type.getName() == wanted.c_str())
        for (auto method : type.getMethods())
          rows.push_back({type.getName().cStr(), method.getName().cStr(), method.getParams().cStr(),
                          method.getResults().cStr(), method.getReads() ? "YES" : "NO"});
    if (rows.empty()) return describe_type(*client, wanted);
    std::cout << to_table({"INTERFACE", "METHOD", "PARAMETERS", "RESULTS", "ONLY READS"}, rows);
    return {};
  });
}

} // namespace troupe

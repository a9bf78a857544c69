#include "backends/instance/qemu/machine_processor.hpp"

#include "backends/instance/qemu/qmp_values.hpp"
#include "backends/instance/sockets.hpp"
#include "backends/storage/run_program.hpp"
#include "messages/json_read.hpp"
#include "messages/json_text.hpp"
#include "runtime/base/io.hpp"

#include <nlohmann/json.hpp>
#include <sys/socket.h>

namespace troupe::qemu {
namespace {

constexpr std::string_view processor_ending = "-x86_64-cpu";
constexpr const char* expansion = "query-cpu-model-expansion";
constexpr size_t answer_max = 128 << 10;
constexpr int names_max = 8;
// Emulators once offered it; no processor has it, and so no program.
constexpr std::string_view never_used = "pcommit";

json expansion_of(const std::string& model) { return {{"type", "static"}, {"model", {{"name", model}}}}; }

abilities abilities_in(const json& answer) {
  abilities out;
  const auto& properties = member_of(member_of(answer, "model"), "props");
  for (const auto& [name, value] : properties.items())
    if (value == true) out.insert(name);
  if (auto vendor = text_of(properties, "vendor"); !vendor.empty()) out.insert("vendor=" + vendor);
  return out;
}

std::string receive_waiting(int socket) {
  std::string text(answer_max, '\0');
  size_t size = 0;
  for (ssize_t n = 1; n > 0 && size < text.size(); size += static_cast<size_t>(std::max<ssize_t>(n, 0)))
    n = ::recv(socket, text.data() + size, text.size() - size, MSG_DONTWAIT);
  text.resize(size);
  return text;
}

} // namespace

abilities read_abilities(qmp_client& of) {
  auto processors = of.call("query-cpus-fast");
  if (!processors || !processors->is_array() || processors->empty()) return {};
  auto property = [&, path = text_of(processors->front(), "qom-path")](const char* name) {
    return of.call("qom-get", {{"path", path}, {"property", name}}).value_or(json{});
  };
  auto type = property("type");
  auto model = type.is_string() ? type.get<std::string>() : std::string{};
  if (!model.ends_with(processor_ending)) return {};
  model.resize(model.size() - processor_ending.size());
  auto answer = of.call(expansion, expansion_of(model));
  if (!answer) return {};
  auto out = abilities_in(*answer);
  for (const auto& name : property("unavailable-features")) // the model has them, this machine does not
    if (name.is_string()) out.erase(name.get<std::string>());
  std::erase_if(out, [&](auto& name) { return property(name.c_str()) == false; }); // turned off when it started
  return out;
}

abilities probe_abilities(const architecture& arch, bool kvm) {
  std::string model = kvm ? arch.kvm_cpu : arch.tcg_cpu;
  auto sockets = make_socket_pair();
  if (!sockets) return {};
  // The conversation is there before the other begins: he reads it, and goes.
  std::string words;
  for (const auto& each : {json{{"execute", "qmp_capabilities"}},
                           json{{"execute", expansion}, {"arguments", expansion_of(model)}}, json{{"execute", "quit"}}})
    words += dump_json(each) + "\n";
  if (send_with(sockets->ours.get(), words, -1) != static_cast<ssize_t>(words.size())) return {};
  auto done = run_program({arch.program, "-nodefaults", "-no-user-config", "-S", "-display", "none", "-machine",
                           arch.machine, "-m", "16", "-accel", kvm ? "kvm" : "tcg", "-cpu", model, "-chardev",
                           "socket,id=qmp,fd=0", "-qmp", "chardev:qmp"},
                          {sockets->theirs.get()});
  if (!done) return {};
  auto text = receive_waiting(sockets->ours.get());
  for (size_t at = 0, end = 0; at < text.size(); at = end + 1) {
    end = std::min(text.find('\n', at), text.size());
    auto line = parse_json_text(std::string_view{text}.substr(at, end - at));
    if (!line) continue;
    if (auto found = abilities_in(member_of(*line, "return")); !found.empty()) return found;
  }
  return {};
}

outcome<std::string> same_processor(const abilities& had, const abilities& here) {
  if (had.empty() || here.empty()) return std::string{};
  std::string missing;
  int count = 0;
  for (const auto& each : had)
    if (each != never_used && !here.contains(each) && ++count <= names_max) missing += (count > 1 ? ", " : "") + each;
  if (count > names_max) missing += " and " + std::to_string(count - names_max) + " more";
  if (count > 0)
    return fail(fault::unsupported, "The virtual machine cannot resume on this host's CPU, which lacks " + missing);
  return without_other_features(had, here);
}

std::string without_other_features(const abilities& allowed, const abilities& here) {
  std::string out;
  for (const auto& each : here)
    if (!allowed.empty() && !allowed.contains(each) && each.find('=') == std::string::npos) out += "," + each + "=off";
  return out;
}

} // namespace troupe::qemu

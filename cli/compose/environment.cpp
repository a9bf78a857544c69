#include "cli/compose/conversion.hpp"
#include "cli/compose/dotenv.hpp"
#include "messages/config_key.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

#include <filesystem>

namespace troupe::compose {
namespace {

void read_env_file(const section& entry, text_map& into, variables& known) {
  auto path = entry["path"].text(), format = entry["format"].text();
  if (std::error_code problem; !entry["required"].flag(true) && !std::filesystem::exists(path, problem)) return;
  if (!format.empty() && format != "raw") return entry["format"].invalid("it must be raw, or be left out");
  auto text = read_whole_file(path);
  if (!text) return entry.invalid(text.error().message);
  if (auto done = read_dotenv({path, *text}, into, known, format == "raw"); !done) entry.invalid(done.error().message);
}

bool is_interpolated(const std::string& name, const std::string& value, const variables& known) {
  return known.results.contains(value) || known.results.contains(name + '=' + value);
}

} // namespace

// A value that is not written in the Compose file is a secret.
void convert_environment(service_draft& service) {
  auto& known = service.stack.source.known;
  text_map values;
  std::set<std::string> written, empty;
  for (const auto& entry : service.keys["env_file"].items()) read_env_file(entry, values, known);
  for (const auto& one : service.keys["environment"].members()) {
    const auto& name = one.key();
    if (!is_config_key(name)) {
      one.refuse("the name of a variable cannot have spaces");
    } else if (one.is_set()) {
      values[name] = one.text();
      if (!is_interpolated(name, values[name], known)) written.insert(name);
    } else if (known.values.contains(name)) {
      values[name] = known.values.at(name);
    } else {
      values.erase(name);
    }
  }
  for (const auto& [name, value] : values) {
    service.set("environment." + name, value, !written.contains(name));
    if (value.empty()) empty.insert(name);
  }
  service.set("oci.empty_environment", joined(empty, ","));
}

json label_config(const section& owner, const variables& known) {
  auto out = json::object();
  for (const auto& one : owner["labels"].members()) {
    auto key = "user.label." + one.key(), value = one.text();
    if (!is_config_key(key) || value.empty())
      one.warn("a label needs a value, and a name without spaces");
    else
      out[key] = is_interpolated(one.key(), value, known) ? json::object({{"secret", value}}) : json(value);
  }
  return out;
}

} // namespace troupe::compose

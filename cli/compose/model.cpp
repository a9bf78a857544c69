#include "cli/compose/model.hpp"

#include "cli/compose/dotenv.hpp"
#include "cli/compose/merge.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/text.hpp"

namespace troupe::compose {
namespace {

std::string value_or_empty(const text_map& values, const std::string& name) {
  return values.contains(name) ? values.at(name) : "";
}

outcome<variables> load_variables(const options& given, const path_base& base) {
  auto paths = given.env_files;
  if (std::error_code missing; paths.empty() && std::filesystem::is_regular_file(base.resolved(".env"), missing))
    paths.push_back(base.resolved(".env"));
  variables out{given.environment};
  text_map from_files;
  for (const auto& path : paths) {
    auto text = TRY(read_whole_file(path));
    TRY(read_dotenv({path, text}, from_files, out));
  }
  out.values.merge(from_files);
  return out;
}

outcome<std::string> name_of_stack(std::string name, const std::vector<input_file>& files, const path_base& base,
                                   variables& known) {
  if (name.empty()) name = value_or_empty(known.values, "COMPOSE_PROJECT_NAME");
  for (auto file = files.rbegin(); name.empty() && file != files.rend(); ++file)
    name = TRY(interpolate(written_name(*file), known));
  name = lower(name.empty() ? base.directory.filename().string() : name);
  std::erase_if(name, [](unsigned char c) { return std::isalnum(c) == 0 && c != '-' && c != '_'; });
  name.erase(0, name.find_first_not_of("-_"));
  if (name.empty()) return fail(fault::invalid, "The stack needs a name with letters or digits; set one with --name");
  return name;
}

json active_services(const json& services, const std::vector<std::string>& profiles) {
  auto out = json::object();
  for (const auto& [name, service] : services.items()) {
    auto own = service.contains("profiles") ? service["profiles"] : json{};
    auto is_own = [&](const std::string& one) {
      return one == "*" || std::count(own.begin(), own.end(), json(one)) > 0;
    };
    if (own.empty() || std::ranges::any_of(profiles, is_own)) out[name] = service;
  }
  return out;
}

} // namespace

outcome<model> load_model(const std::vector<input_file>& files, const options& given) {
  std::error_code problem;
  auto first = std::filesystem::absolute(files.front().path, problem).lexically_normal();
  if (problem) return fail(fault::invalid, "Cannot find the current directory: " + problem.message());
  path_base base{first.parent_path(), value_or_empty(given.environment, "HOME")};
  model out;
  out.known = TRY(load_variables(given, base));
  out.name = TRY(name_of_stack(given.name, files, base, out.known));
  out.known.values["COMPOSE_PROJECT_NAME"] = out.name;
  out.root = TRY(merged_files(files, base, out.known));
  auto& services = out.root["services"];
  if (!services.is_object() && !out.root.contains("include"))
    return fail(fault::invalid, "\"services\" must be a map of services");
  services =
      active_services(services, given.profiles.empty() ? words_of(value_or_empty(out.known.values, "COMPOSE_PROFILES"))
                                                       : given.profiles);
  return out;
}

} // namespace troupe::compose

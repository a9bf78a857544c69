#include "cli/instances/targets.hpp"

#include <algorithm>
#include <iostream>

namespace troupe {

using nlohmann::json;

outcome<std::vector<target>> find_targets(const invocation& call, std::initializer_list<std::string_view> from) {
  std::vector<target> out;
  bool all = call.flag("--all");
  if (!all && call.words.empty()) return call.misuse("INSTANCE is missing: name one, or use --all");
  auto typed = call.words;
  if (typed.empty()) typed.emplace_back();
  for (auto& word : typed) {
    auto found = find_remote(call, word);
    if (!found) return tl::unexpected{found.error()};
    if (!all) {
      if (found->name.empty()) return call.misuse("\"" + word + "\" has no instance name");
      out.push_back({word, found->on, found->name});
      continue;
    }
    if (!found->name.empty()) return call.misuse("Cannot combine --all with the name \"" + word + "\"");
    auto there = found->on.at.get(found->on.url("/1.0/instances", "recursion=1"));
    if (!there) return tl::unexpected{there.error()};
    for (auto& instance : *there)
      if (std::ranges::contains(from, instance.value("status", "")) ||
          std::ranges::contains(from, instance.value("/conditions/summary"_json_pointer, "")))
        out.push_back({word + instance.value("name", ""), found->on, instance.value("name", "")});
  }
  return out;
}

void do_all(std::vector<target>& targets, const interrupt& stop, const std::string& doing,
            const std::function<outcome<std::optional<step>>(const target&)>& plan) {
  std::vector<std::pair<target*, task>> begun;
  for (auto& each : targets) {
    if (each.problem) continue;
    auto step = plan(each);
    if (step && !*step) continue;
    auto done = step
                    ? task::begin(each.on, stop, doing + " " + each.typed, (*step)->method, (*step)->url, (*step)->body)
                    : tl::unexpected{step.error()};
    if (done)
      begun.emplace_back(&each, std::move(*done));
    else
      each.problem = done.error();
  }
  for (auto& [each, task] : begun)
    if (auto done = task.finish(); !done) each->problem = done.error();
}

outcome<void> report(const invocation& call, const std::vector<target>& targets, const std::string& done) {
  if (targets.size() == 1 && !call.flag("--all")) {
    auto& only = targets.front();
    return only.problem ? outcome<void>{tl::unexpected{about(only.name, *only.problem)}} : outcome<void>{};
  }
  std::string failed;
  size_t count = 0;
  for (auto& each : targets) {
    if (!each.problem) {
      if (!call.flag("--quiet")) std::cout << each.typed << ": " << done << '\n';
      continue;
    }
    failed += "\n  " + each.typed + ": " + each.problem->message;
    ++count;
  }
  if (count == 0) return {};
  return fail(fault::backend_failed,
              std::to_string(count) + " of " + std::to_string(targets.size()) + " failed" + failed);
}

} // namespace troupe

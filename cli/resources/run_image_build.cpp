#include "cli/base/interrupt.hpp"
#include "cli/base/progress.hpp"
#include "cli/base/scratch_dir.hpp"
#include "cli/image/recipe.hpp"
#include "cli/image/send.hpp"
#include "cli/remote/remote.hpp"
#include "cli/resources/runs.hpp"

#include <iostream>

namespace troupe {
namespace {

outcome<const recipe*> find_recipe(const std::string& name) {
  std::string known;
  for (auto& row : recipes()) {
    if (name == row.name) return &row;
    known += (known.empty() ? "" : ", ") + std::string{row.name};
  }
  return fail(fault::invalid, "There is no recipe \"" + name + "\"; the recipes are " + known);
}

} // namespace

outcome<void> run_image_build(const invocation& call) {
  auto chosen = find_recipe(call.text("RECIPE"));
  if (!chosen) return tl::unexpected{chosen.error()};
  bool machine = call.flag("--vm");
  auto cook = machine ? (*chosen)->cook_machine : (*chosen)->cook;
  if (!cook) return fail(fault::unsupported, "The recipe " + call.text("RECIPE") + " cannot build a VM image");
  auto alias = call.text("--alias").empty() ? call.text("RECIPE") + (machine ? "-vm" : "") : call.text("--alias");
  interrupt stop;
  auto found = find_remote(call, "");
  if (!found) return tl::unexpected{found.error()};
  auto to = found->on.until(stop);
  if (auto up = to.at.get("/1.0"); !up) return tl::unexpected{up.error()}; // before minutes of work
  auto folder = scratch_dir::make("build");
  if (!folder) return tl::unexpected{folder.error()};
  std::string fingerprint;
  {
    progress shown{alias};
    auto files = cook({folder->path(), call.text("--mirror"), stop, shown, (*chosen)->of});
    if (!files) return tl::unexpected{files.error()};
    auto sent = send_image(to, *files, "", alias, shown);
    if (!sent) return tl::unexpected{sent.error()};
    fingerprint = std::move(*sent);
  }
  if (!call.flag("--quiet")) std::cout << "Image " << alias << " is ready, fingerprint " << fingerprint << '\n';
  return {};
}

} // namespace troupe

#include "cli/base/interrupt.hpp"
#include "cli/base/progress.hpp"
#include "cli/base/scratch_dir.hpp"
#include "cli/image/recipe.hpp"
#include "cli/image/send.hpp"
#include "cli/remote/remote.hpp"
#include "cli/resources/runs.hpp"
#include "messages/try.hpp"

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
  auto chosen = TRY(find_recipe(call.text("RECIPE")));
  bool machine = call.flag("--vm");
  auto cook = machine ? chosen->cook_machine : chosen->cook;
  if (!cook) return fail(fault::unsupported, "The recipe " + call.text("RECIPE") + " cannot build a VM image");
  auto alias = call.text("--alias").empty() ? call.text("RECIPE") + (machine ? "-vm" : "") : call.text("--alias");
  interrupt stop;
  auto found = TRY(find_remote(call, ""));
  auto to = found.on.until(stop);
  TRY(to.at.get("/1.0")); // before minutes of work
  auto folder = TRY(scratch_dir::make("build"));
  std::string fingerprint;
  {
    progress shown{alias};
    auto files = TRY(cook({folder.path(), call.text("--mirror"), stop, shown, chosen->of}));
    auto sent = TRY(send_image(to, files, "", alias, shown));
    fingerprint = std::move(sent);
  }
  if (!call.flag("--quiet")) std::cout << "Image " << alias << " is ready, fingerprint " << fingerprint << '\n';
  return {};
}

} // namespace troupe

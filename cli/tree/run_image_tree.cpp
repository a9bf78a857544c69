#include "cli/base/interrupt.hpp"
#include "cli/base/progress.hpp"
#include "cli/remote/remote.hpp"
#include "cli/tree/image_fetch.hpp"
#include "cli/tree/product_list.hpp"
#include "cli/tree/runs.hpp"
#include "cli/tree/tree_folder.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <iostream>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

using nlohmann::json;

outcome<std::vector<json>> public_images(const server& daemon) {
  auto all = TRY(daemon.get("/1.0/images?recursion=1"));
  std::vector<json> out;
  for (auto& image : all)
    if (image.value("public", false)) out.push_back(image);
  if (out.empty()) return fail(fault::not_found, "The server has no public images: name the images to include");
  return out;
}

/// `name`: an alias or a fingerprint, or how one begins.
outcome<json> find_image(const server& daemon, const std::string& name) {
  auto alias = daemon.get("/1.0/images/aliases/" + percent_encoded(name));
  if (!alias && alias.error().code != fault::not_found) return alias;
  auto image = daemon.get("/1.0/images/" + (alias ? alias->value("target", "") : percent_encoded(name)));
  if (!image) return fail(image.error().code, name + ": " + image.error().message);
  return image;
}

/// Each once, whatever it was called.
outcome<std::vector<json>> named_images(const server& daemon, const std::vector<std::string>& names) {
  std::vector<json> out;
  for (auto& name : names) {
    auto image = TRY(find_image(daemon, name));
    if (std::find(out.begin(), out.end(), image) == out.end()) out.push_back(std::move(image));
  }
  return out;
}

std::string title_of(const json& image) {
  auto& aliases = image.at("aliases");
  return aliases.empty() ? image.value("fingerprint", "").substr(0, 12) : aliases[0].value("name", "");
}

struct tally {
  size_t there = 0, fetched = 0, removed = 0;
};

/// Images with their files. Who asked for all that are public does without those that a tree cannot have.
class collection {
public:
  collection(const server& daemon, const tree_folder& tree, bool all, progress& shown)
      : daemon_{daemon}, tree_{tree}, all_{all}, shown_{shown} {}

  outcome<void> add(const json& image, const std::map<std::string, json>& known) {
    auto here = known.find(image.value("fingerprint", ""));
    if (here != known.end()) {
      images.push_back({image, here->second});
      return {};
    }
    shown_.step("fetching " + title_of(image));
    auto items = fetch_image(daemon_, image, tree_.images(), shown_);
    if (!items && items.error().code == fault::unsupported && all_) {
      shown_.say("skipped: " + items.error().message);
      return {};
    }
    if (!items) return tl::unexpected{items.error()};
    images.push_back({image, std::move(*items)});
    ++fetched;
    return {};
  }

  std::vector<tree_image> images;
  size_t fetched = 0;

private:
  const server& daemon_;
  const tree_folder& tree_;
  bool all_;
  progress& shown_;
};

outcome<tally> write_tree(const server& daemon, const interrupt& stop, const invocation& call, progress& shown) {
  bool all = call.words.empty();
  auto wanted = all ? public_images(daemon) : named_images(daemon, call.words);
  if (!wanted) return tl::unexpected{wanted.error()};
  auto tree = TRY(tree_folder::open(call.text("DIR")));
  auto known = tree.known_items();
  collection found{daemon, tree, all, shown};
  for (auto& image : *wanted)
    if (auto added = stop.check().and_then([&] { return found.add(image, known); }); !added)
      return tl::unexpected{added.error()};
  auto products = product_list(found.images);
  return tree.publish(index_of(products), products).map([&](size_t removed) {
    return tally{found.images.size(), found.fetched, removed};
  });
}

} // namespace

outcome<void> run_image_tree(const invocation& call) {
  interrupt stop;
  auto there = TRY(find_remote(call, ""));
  auto daemon = there.on.at.until(stop);
  outcome<tally> done;
  {
    progress shown{call.text("DIR")};
    done = write_tree(daemon, stop, call, shown);
  }
  if (!done) return tl::unexpected{done.error()};
  std::cout << call.text("DIR") << " has " << done->there << (done->there == 1 ? " image" : " images")
            << "; new: " << done->fetched << ", files removed: " << done->removed << '\n';
  return {};
}

} // namespace troupe

#include "actors/images/remote_catalog.hpp"

#include "actors/config/inherited_setting.hpp"
#include "actors/images/instance_image.hpp"
#include "actors/images/remote_place.hpp"
#include "actors/messaging/project_threads.hpp"
#include "backends/image/image_files.hpp"
#include "messages/architecture_table.hpp"

namespace troupe {
namespace {

// Where images.default_architecture is another one, a plain alias means an image that does not run here.
bool aliases_need_architecture(const snapshot& records, const list_remote_images& request) {
  auto chosen = inherited_setting(records, request.head->project, "images.default_architecture");
  return request.place.protocol == "simplestreams" && !chosen.empty() &&
         canonical_architecture(chosen) != host_architecture();
}

image_catalog with_architecture(image_catalog all, const std::string& architecture) {
  for (auto& entry : all)
    for (auto& alias : entry.aliases)
      if (!is_fingerprint(alias)) alias += '/' + architecture;
  return all;
}

} // namespace

answers<image_catalog> remote_catalogs::list(const list_remote_images& request) {
  if (auto good = check_image_place(request.place); !good) return good.error();
  auto records = with_.db.read();
  auto route = route_to(records, *request.head, request.place, may_ask_anybody(*request.head));
  if (!route) return route.error();
  auto place = request.place;
  place.by = std::move(*route);
  place.what.architecture = host_architecture();
  auto promise = promise_of(self_);
  asking_.insert(request.stop);
  on_thread_for(
      request.head->project, threads_, self_,
      [place, lists = lists_, stop = request.stop,
       named = aliases_need_architecture(records, request)]() -> outcome<image_catalog> {
        auto all = list_image_server(place, {*lists, *stop});
        return all && named ? with_architecture(std::move(*all), place.what.architecture) : all;
      },
      [this, promise, stop = request.stop](outcome<image_catalog> all) {
        asking_.erase(stop);
        all ? promise.deliver(letter{std::move(*all)}) : promise.deliver(all.error());
      });
  return promise;
}

void remote_catalogs::stop() {
  for (auto& each : asking_) each->cancel();
}

} // namespace troupe

#include "actors/images/remote_catalog.hpp"

#include "actors/config/inherited_setting.hpp"
#include "actors/images/instance_image.hpp"
#include "actors/images/remote_place.hpp"
#include "backends/image/image_files.hpp"
#include "messages/architecture_table.hpp"
#include "messages/try.hpp"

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

outcome<image_catalog> list_catalog(const services& with, blocking_pool& threads, cancellable_work& work,
                                    const std::shared_ptr<list_cache>& lists, const list_remote_images& request) {
  TRY(check_image_place(request.place));
  auto place = request.place;
  place.by = TRY(route_to(with.db.read(), *request.head, request.place, may_ask_anybody(*request.head)));
  place.what.architecture = host_architecture();
  const auto list = [&place, lists](const cancel_token& stop) { return list_image_server(place, {*lists, stop}); };
  auto catalog = TRY(work.run("", request.head->project, threads, list, request.stop));
  if (!aliases_need_architecture(with.db.read(), request)) return catalog;
  return with_architecture(std::move(catalog), place.what.architecture);
}

} // namespace troupe

#include "gateway/bus/inside.hpp"
#include "gateway/bus/methods.hpp"
#include "gateway/views/file_events.hpp"
#include "gateway/views/uefi_view.hpp"
#include "messages/message_copy.hpp"

namespace troupe::on_bus {

kj::Promise<void> view_uefi_variables(const call_ptr& c) {
  auto read = [&with = c->with(), id = c->at.key()](const located_root& root) { return view_uefi(with, id, root); };
  return with_root(c->at, file_access::read, read).then([c](uefi_view&& now) {
    auto results = c->results<bus::Instance::UefiVariablesResults>();
    now.read([&](auto is) { results.setVariables(is); });
    results.setEtag(etag_of(now.bytes()));
  });
}

kj::Promise<void> set_uefi_variables(const call_ptr& c) {
  auto params = c->params<bus::Instance::SetUefiVariablesParams>();
  auto write = [&with = c->with(), id = c->at.key(), wanted = copy_of<schema::UefiVariables>(params.getVariables()),
                etag = text(params.getEtag())](const located_root& root) {
    return replace_uefi(with, id, root, wanted, etag).map([] { return true; });
  };
  return with_root(c->at, file_access::write, write).then([c](bool) {
    tell_instance_event(c->with(), *c->at.head, c->at.name(), uefi_updated, "/uefi-vars", {});
  });
}

} // namespace troupe::on_bus

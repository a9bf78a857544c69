#include "gateway/bus/inside.hpp"
#include "gateway/bus/methods.hpp"
#include "gateway/bus/page.hpp"
#include "gateway/views/file_events.hpp"
#include "gateway/views/metadata_change.hpp"

namespace troupe::on_bus {
namespace {

using metadata = volume_metadata::metadata;

// `work(volume)` on a thread for what may hang there.
template <class Work>
auto with_volume(const call_ptr& c, file_access access, Work work) {
  return with_root(c->at, access, [work](const located_root& root) {
    return volume_metadata::open(root.root).and_then([&](volume_metadata&& volume) { return work(volume); });
  });
}

void tell(const call_ptr& c, std::string_view action) {
  tell_instance_event(c->with(), *c->at.head, c->at.name(), action, "/metadata", {});
}

void tell_of_template(const call_ptr& c, std::string_view action, const std::string& name) {
  tell_instance_event(c->with(), *c->at.head, c->at.name(), action, "/metadata/templates", {{"path", name}});
}

outcome<bool> done(const outcome<void>& how) {
  if (!how) return tl::unexpected{how.error()};
  return true;
}

std::vector<std::string> fields_in(schema::ImageMetadata::Reader body) {
  std::vector<std::string> out;
  for (auto [name, given] : {std::pair{"architecture", body.hasArchitecture()},
                             {"creation_date", body.getCreationDate() != 0},
                             {"expiry_date", body.getExpiryDate() != 0},
                             {"properties", body.hasProperties()},
                             {"templates", body.hasTemplates()}})
    if (given) out.emplace_back(name);
  return out;
}

} // namespace

kj::Promise<void> view_metadata(const call_ptr& c) {
  return with_volume(c, file_access::read, [](volume_metadata& volume) { return volume.read(); })
      .then([c](metadata&& now) {
        tell(c, "instance-metadata-retrieved");
        auto results = c->results<bus::Metadata::ViewResults>();
        now.read([&](auto is) { results.setMetadata(is); });
        results.setEtag(etag_of(now.bytes()));
      });
}

kj::Promise<void> update_metadata(const call_ptr& c) {
  auto params = c->params<bus::Metadata::UpdateParams>();
  auto given = params.getGuard().getPatch() ? std::optional{fields_in(params.getBody())} : std::nullopt;
  return with_volume(c, file_access::write,
                     [body = copy_of<schema::ImageMetadata>(params.getBody()), given,
                      etag = text(params.getGuard().getEtag())](volume_metadata& volume) {
                       return done(change_metadata(volume, body, given, etag));
                     })
      .then([c](bool) { tell(c, "instance-metadata-updated"); });
}

kj::Promise<void> list_templates(const call_ptr& c) {
  return with_volume(c, file_access::read, [](volume_metadata& volume) { return volume.templates(); })
      .then([c](std::vector<std::string>&& names) {
        fill(c->results<bus::Metadata::TemplatesResults>().initNames(static_cast<unsigned>(names.size())), names);
      });
}

kj::Promise<void> read_template(const call_ptr& c) {
  auto name = text(c->params<bus::Metadata::ReadTemplateParams>().getName());
  return with_volume(c, file_access::read, [name](volume_metadata& volume) { return volume.read_template(name); })
      .then([c, name](std::string&& content) {
        tell_of_template(c, "instance-metadata-template-retrieved", name);
        c->results<bus::Metadata::ReadTemplateResults>().setContent(
            kj::StringPtr{content.c_str(), content.size()}.asBytes());
      });
}

kj::Promise<void> write_template(const call_ptr& c) {
  auto params = c->params<bus::Metadata::WriteTemplateParams>();
  auto bytes = params.getContent().asChars();
  return with_volume(c, file_access::write,
                     [name = text(params.getName()), content = std::string{bytes.begin(), bytes.size()}](
                         volume_metadata& volume) { return done(volume.write_template(name, content)); })
      .then([c, name = text(params.getName())](bool) {
        tell_of_template(c, "instance-metadata-template-created", name);
      });
}

kj::Promise<void> delete_template(const call_ptr& c) {
  auto name = text(c->params<bus::Metadata::DeleteTemplateParams>().getName());
  return with_volume(c, file_access::write,
                     [name](volume_metadata& volume) { return done(volume.remove_template(name)); })
      .then([c, name](bool) { tell_of_template(c, "instance-metadata-template-deleted", name); });
}

} // namespace troupe::on_bus

#include "actors/storage/volume_download.hpp"

#include "backends/image/image_files.hpp"
#include "runtime/base/text.hpp"

#include <algorithm>

namespace troupe {
namespace {

outcome<remote_file> iso_file_of(schema::VolumesPost::Reader post) {
  if (view(post.getContentType()) != "iso")
    return fail(fault::invalid, "Only volumes of content type \"iso\" can be created from a URL");
  remote_file out{
      .url = text(post.getSource().getUrl()), .sha256 = text(post.getSource().getSha256()), .own_sum = true};
  out.sha256 = lower(out.sha256);
  if (!is_plain_url(out.url))
    return fail(fault::invalid,
                "The URL of an ISO image must be https or http, without a user name and without spaces");
  if (!out.sha256.empty() && !is_fingerprint(out.sha256))
    return fail(fault::invalid, "\"sha256\" must be 64 hexadecimal digits");
  if (out.sha256.empty() && out.url.starts_with("http://"))
    return fail(fault::invalid, "An http URL needs \"sha256\", because the download could be modified in transit");
  return out;
}

} // namespace

outcome<volume_download> read_download(const snapshot& records, const create_volume& request) {
  return request.request.body.read([&](schema::VolumesPost::Reader post) -> outcome<volume_download> {
    auto from = iso_file_of(post);
    if (!from) return tl::unexpected{from.error()};
    auto where = place_of(records, *request.request.head, request.pool, text(post.getName()));
    return volume_download{request, std::move(where), std::move(*from)};
  });
}

outcome<std::shared_ptr<saga>> plan_as_upload(const snapshot& records, const volume_download& download,
                                              volume_upload file) {
  auto request = download.request;
  auto& where = download.where;
  if (place_of(records, *request.request.head, where.pool, where.name).project != where.project)
    return fail(fault::busy, "The project's features have changed meanwhile; try again");
  request.upload = std::make_shared<const volume_upload>(std::move(file));
  auto plan = plan_of(records, request);
  if (!plan) return plan;
  if (auto admitted = (*plan)->admit(records); !admitted) return tl::unexpected{admitted.error()};
  return plan;
}

outcome<std::shared_ptr<saga>> plan_of(const snapshot& records, const volume_download& download) {
  auto plan = plan_as_upload(records, download, {{}, 1});
  if (!plan) return plan;
  auto& work = **plan;
  work.description = "Downloading ISO image";
  work.may_cancel = true;
  work.before.insert(work.before.begin(), {"volume.download", {{"url", shown_web_url(download.from.url)}}});
  work.commit = {};
  work.claim.reset();
  work.admit = [came = download.came](const snapshot& now) { return came->admit(now); };
  work.input = std::make_shared<const volume_download>(download);
  return plan;
}

} // namespace troupe

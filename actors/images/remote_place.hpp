#pragma once

#include "actors/records/records.hpp"
#include "backends/image/remote/image_server.hpp"

namespace troupe {

/// An image at another server, as a request names it. Nothing: it is one of ours.
std::optional<image_place> place_of(const snapshot& records, std::string_view project,
                                    schema::InstanceSource::Reader source, schema::InstanceType type);
/// The same of POST /1.0/images with a source of type image or url.
image_place place_of(const snapshot& records, std::string_view project, schema::ImagesPost::Source::Reader source);
/// Where an image came from, to look for a newer one.
image_place place_of(schema::ImageSpec::Reader image);

/// Who may have this host ask whatever server he likes.
bool may_ask_anybody(const header& head);

/// The way to an image server for somebody who works in the header's project. A project that is restricted may use the
/// servers that restricted.images.servers names, or where that is empty all that anybody can reach; not what only this
/// host can. `trusted`: somebody has chosen the server who is above that. fault::forbidden.
outcome<web_route> route_to(const snapshot& records, const header& head, const image_place& place, bool trusted);

/// Whether the project lets its tenants reach the server of this URL only at a public address: it is restricted, and
/// restricted.images.servers does not list that server.
bool needs_public_address(const snapshot& records, const std::string& project, std::string_view url);

// ---- what servers have answered is kept: planners find an image there, and not every launch asks

/// Its place in table::meta.
std::string answer_key(const image_place& place);
std::optional<found_image> answer_at(const snapshot& records, const std::string& key);
/// Puts an answer there; those that nobody needs any more go.
batch remember_answer(const snapshot& records, const image_place& place, const found_image& answer);

} // namespace troupe

#include "actors/images/image_copy.hpp"
#include "actors/images/image_publish.hpp"
#include "actors/images/image_send.hpp"
#include "actors/records/image_records.hpp"
#include "actors/records/members.hpp"
#include "backends/image/image_receiver.hpp"
#include "gateway/http/body_consumer.hpp"
#include "gateway/rest/all_projects.hpp"
#include "gateway/rest/image_seal.hpp"
#include "gateway/rest/overviews.hpp"
#include "gateway/rest/query_text.hpp"
#include "gateway/rest/request.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/views/file_events.hpp"
#include "gateway/views/filter.hpp"
#include "gateway/views/image_export.hpp"
#include "gateway/views/json_lists.hpp"
#include "gateway/views/shown_alias.hpp"
#include "messages/json_text.hpp"
#include "messages/percent.hpp"
#include "messages/time.hpp"

#include <algorithm>
#include <fcntl.h>
#include <nlohmann/json.hpp>

namespace troupe {
namespace {

using alias_record = message<schema::ImageAliasEntry>;
using image_record = message<schema::ImageSpec>;

std::string alias_json(const snapshot& records, const std::string& project, const alias_record& alias) {
  return to_json(alias.read([&](auto stored) { return shown_alias(records, project, stored); }));
}

using alias_index = std::multimap<std::string, std::pair<std::string, std::string>>; // fingerprint -> name, description

alias_index all_aliases(const snapshot& records, const std::string& project) {
  alias_index out;
  records.scan(table::aliases, project + "/", [&](std::string_view, std::string_view bytes) {
    alias_record::from_bytes(bytes).read([&](schema::ImageAliasEntry::Reader a) {
      out.emplace(text(a.getTarget()), std::pair{text(a.getName()), text(a.getDescription())});
    });
    return true;
  });
  return out;
}

// `project` has the image; `asked` is the project of the request.
std::string image_json(const snapshot& records, const image_record& image, const std::string& project,
                       const std::string& asked, const alias_index& aliases) {
  std::string out = "{";
  auto used = changed(image, [&](schema::ImageSpec::Builder i) {
    show_image(records, asked, i);
    i.setLastUsedAt(image_last_used(records, project, view(i.asReader().getFingerprint())));
  });
  used.read([&](schema::ImageSpec::Reader i) {
    write_json_fields(out, i);
    write_json_name(out, "project");
    write_json_string(out, project);
    write_json_name(out, "aliases");
    out += '[';
    auto [at, end] = aliases.equal_range(text(i.getFingerprint()));
    for (auto first = at; at != end; ++at) {
      out += at == first ? "{" : ",{";
      write_json_name(out, "name");
      write_json_string(out, at->second.first);
      write_json_name(out, "description");
      write_json_string(out, at->second.second);
      out += '}';
    }
    out += ']';
  });
  return out + "}";
}

bool is_public(const image_record& image) {
  return image.read([](schema::ImageSpec::Reader i) { return i.getPublic(); });
}

// Strangers see public images; the others are not there for them.
bool may_see(const rest_request& from, const std::string& project, const image_record& image) {
  auto fingerprint = image.read([](auto i) { return text(i.getFingerprint()); });
  return is_public(image) || from.head->who.may("can_view", {"image", project, fingerprint});
}

bool may_see(const rest_request& from, const image_record& image) { return may_see(from, from.project, image); }

bool may_see(const rest_request& from, const snapshot& records, const alias_record& alias) {
  if (from.sees("image_alias", alias.read([](auto a) { return text(a.getName()); }))) return true;
  auto target = alias.read([](auto a) { return text(a.getTarget()); });
  auto image = load<schema::ImageSpec>(records, table::images, in_project(from.head->project, target));
  return image && is_public(*image);
}

outcome<std::string> list_images(const rest_request& from) {
  auto filter = list_filter::parse(from.http->parameter("filter"));
  if (!filter) return tl::unexpected{filter.error()};
  auto records = from.with().db.read();
  bool all = is_true(from.http->parameter("all-projects"));
  if (all && from.head->who.level == trust::none) return fail(fault::forbidden, "not authorized");
  std::map<std::string, alias_index> aliases; // by project
  json_list list;
  records.scan(table::images, all ? "" : from.head->project + "/", [&](std::string_view key, std::string_view bytes) {
    auto image = image_record::from_bytes(bytes);
    auto [project, fingerprint] = split_key(key);
    if (!may_see(from, all ? project : from.project, image)) return true;
    auto known = aliases.find(project);
    if (known == aliases.end()) known = aliases.emplace(project, all_aliases(records, project)).first;
    auto shown = image_json(records, image, project, all ? project : from.project, known->second);
    if (!filter->matches(shown)) return true;
    if (from.recursion() == 0)
      list.url("/1.0/images/", all ? with_project({project, fingerprint}) : fingerprint);
    else
      list.next() += shown;
    return true;
  });
  return std::move(list).take();
}

std::optional<image_record> find_image(const rest_request& from, const snapshot& records, image_access wanted) {
  auto& project = from.head->project;
  auto fingerprint = full_fingerprint(records, project, from.parameter(0));
  auto image =
      fingerprint ? load<schema::ImageSpec>(records, table::images, in_project(project, *fingerprint)) : std::nullopt;
  bool has_secret = image && use_image_secret(from.http->parameter("secret"), from.project, *fingerprint, wanted);
  if (!has_secret && !from.head->who.may_see(from.project) && (!image || !may_see(from, *image))) {
    reply_error(from, {fault::not_found, "Image not found"}); // also for an ambiguous prefix of what is not public
    return std::nullopt;
  }
  if (!fingerprint) {
    reply_error(from, fingerprint.error());
    return std::nullopt;
  }
  return image;
}

// "profile=a&profile=b"
outcome<std::vector<std::string>> profiles_of(std::string_view header) {
  constexpr std::string_view name = "profile=";
  std::vector<std::string> out;
  while (!header.empty()) {
    auto one = header.substr(0, header.find('&'));
    auto value = one.starts_with(name) ? percent_decoded(one.substr(name.size()), true) : std::nullopt;
    if (!value) return fail(fault::invalid, "X-LXD-profiles must be a query of profiles");
    out.push_back(std::move(*value));
    header.remove_prefix(std::min(one.size() + 1, header.size()));
  }
  return out;
}

// Whoever asked for an image to be sent has said what else it shall have.
outcome<void> take_wishes(const rest_request& from, import_image& upload) {
  auto token = pushed_by(*from.http);
  if (token.empty()) return {};
  auto record = load<schema::Operation>(from.with().db.read(), table::operations, token);
  auto metadata = record ? record->read([&](schema::Operation::Reader op) {
    bool same = view(op.getEntity()) == "image/" + upload.expected_fingerprint;
    return same ? text(op.getMetadata()) : std::string{};
  })
                         : std::string{};
  auto wishes = parse_json_text(metadata);
  auto post = wishes ? message_from<schema::ImagesPost>(*wishes) : tl::unexpected{wishes.error()};
  if (!post || !spend_push_secret(from.http->header("X-LXD-secret")))
    return fail(fault::forbidden, "No operation is waiting for this image any more");
  post->read([&](schema::ImagesPost::Reader wanted) {
    upload.is_public |= wanted.getPublic();
    for (auto& [key, value] : to_map(wanted.getProperties())) upload.properties.insert_or_assign(key, value);
    for (auto alias : wanted.getAliases())
      upload.aliases.push_back({text(alias.getName()), text(alias.getDescription())});
  });
  return {};
}

outcome<import_image> upload_of(const rest_request& from, image_upload files) {
  auto properties = parse_query(from.http->header("X-LXD-properties"));
  if (!properties) return tl::unexpected{properties.error()};
  import_image out;
  out.head = from.head;
  if (auto name = from.http->header("X-LXD-filename"); !name.empty()) files.filename = name;
  out.disk_format = from.http->header("X-Troupe-disk-format");
  out.upload = std::make_shared<image_upload>(std::move(files));
  out.is_public = is_true(from.http->header("X-LXD-public"));
  out.properties = std::move(*properties);
  out.expected_fingerprint = from.http->header("X-LXD-fingerprint");
  auto profiles = profiles_of(from.http->header("X-LXD-profiles"));
  if (!profiles) return tl::unexpected{profiles.error()};
  out.profiles = std::move(*profiles);
  if (auto good = take_wishes(from, out); !good) return tl::unexpected{good.error()};
  return out;
}

/// The same request for who keeps its id: that belongs to the project of the operation.
rest_request in_project_asked(rest_request from) {
  from.head = troupe::in_project_asked(from.head, from.project);
  return from;
}

void post_json(const rest_request& from, const std::string& body) {
  if (!pushed_by(*from.http).empty())
    return reply_error(from, {fault::forbidden, "The secret allows only the upload of its image"});
  auto json = parse_json_text(body);
  if (!json) return reply_error(from, json.error());
  auto post = message_from<schema::ImagesPost>(*json);
  if (!post) return reply_error(from, post.error());
  auto source = post->read([](schema::ImagesPost::Reader p) { return text(p.getSource().getType()); });
  if (post->read([](schema::ImagesPost::Reader p) { return view(p.getSource().getMode()) == "push"; }))
    return expect_image(from, *post);
  if (source == "image" || source == "url")
    return ask_async(in_project_asked(from), role::images, post->read([&](schema::ImagesPost::Reader p) {
      return copy_of(from.with().db.read(), p, from.head, from.project);
    }));
  auto wanted = post->read([&](auto p) { return publication_of(p, from.head, from.project); });
  if (!wanted) return reply_error(from, wanted.error());
  ask_async(in_project_asked(from), role::images, std::move(*wanted));
}

std::string read_start(const rest_request& from, size_t most) {
  std::string out(std::min<uint64_t>(from.http->spool_size, most), '\0');
  auto got = pread(from.http->spool.get(), out.data(), out.size(), 0);
  out.resize(got > 0 ? static_cast<size_t>(got) : 0);
  return out;
}

void put_image_with(const rest_request& from, bool patch) {
  auto body = body_of<schema::ImagePut>(from);
  if (!body) return reply_error(from, body.error());
  auto given = given_fields(from);
  ask_sync(from, role::images, "",
           update_image{from.parameter(0),
                        {*body, from.head},
                        from.etag(),
                        patch,
                        given.value_or(std::vector<std::string>{}),
                        from.project});
}

struct image_observer final : body_consumer {
  // A request with a key is hashed from its file, and a cluster member may forward that file.
  image_observer(const http_request& head, const services& with)
      : receiver{std::string{head.header("Content-Type")}, with.dir.spool},
        needs_file{!head.header("Idempotency-Key").empty() || is_clustered(with.db.read())} {}
  bool stores_body() const override { return receiver.is_form() && !needs_file; }
  void take(std::string_view bytes) override { receiver.take(bytes); }
  image_receiver receiver;
  bool needs_file;
};

} // namespace

std::shared_ptr<body_observer> image_observer_for(const http_request& head, const services& with) {
  return std::make_shared<image_observer>(head, with);
}

void get_images(const rest_request& from) {
  reply_from_blocking_thread(from, [from] { return list_images(from); });
}

void post_images(const rest_request& from) {
  bool taken = from.with().blocking.submit([from] {
    auto observer = from.http->observer ? from.http->observer : image_observer_for(*from.http, from.with());
    auto& receiver = dynamic_cast<image_observer&>(*observer).receiver;
    auto start = read_start(from, 1 << 20);
    if (!receiver.is_form() && start.starts_with('{')) return post_json(from, start);
    if (from.http->spool_size == 0) return reply_error(from, {fault::invalid, "The image is missing"});
    auto files = receiver.finish(std::move(from.http->spool));
    if (!files) return reply_error(from, files.error());
    auto upload = upload_of(from, std::move(*files));
    if (!upload) return reply_error(from, upload.error());
    upload->asked = from.project;
    // A server that is not known here may wait for the end with what let it in.
    auto secret = pushed_by(*from.http).empty() ? std::string{} : std::string{from.http->header("X-LXD-secret")};
    if (secret.empty()) return ask_async(in_project_asked(from), role::images, std::move(*upload));
    ask_operation(in_project_asked(from), role::images, std::move(*upload),
                  [from, secret](const outcome<operation_record>& record) {
                    if (!record) return reply_error(from, record.error());
                    reply_operation(from, *record, dump_json(nlohmann::json{{"secret", secret}}));
                  });
  });
  if (!taken) reply_error(from, {fault::busy, "The server is overloaded; try again"});
}

void get_image(const rest_request& from) {
  auto records = from.with().db.read();
  if (auto image = find_image(from, records, image_access::description))
    reply_sync(from,
               image_json(records, *image, from.head->project, from.project, all_aliases(records, from.head->project)),
               etag_of_image(records, from.project, *image));
}

void put_image(const rest_request& from) { put_image_with(from, false); }
void patch_image(const rest_request& from) { put_image_with(from, true); }
void delete_image_(const rest_request& from) {
  ask_async(in_project_asked(from), role::images, delete_image{from.head, from.parameter(0), from.project});
}

void post_image_export(const rest_request& from) {
  auto body = body_of<schema::ImageExportPost>(from);
  if (!body) return reply_error(from, body.error());
  ask_async(in_project_asked(from), role::images,
            body->read([&](auto post) { return sending_of(post, from.head, from.parameter(0), from.project); }));
}

void post_image_refresh(const rest_request& from) {
  ask_async(in_project_asked(from), role::images, refresh_image{from.head, from.parameter(0), from.project});
}

void export_image(const rest_request& from) {
  auto records = from.with().db.read();
  auto image = find_image(from, records, image_access::download);
  if (!image) return;
  auto [fingerprint, split] = image->read([](schema::ImageSpec::Reader i) {
    return std::pair{text(i.getFingerprint()), i.getSplit()};
  });
  tell_image_event(from.with(), *from.head, fingerprint, "image-retrieved");
  bool taken = from.with().blocking.submit([from, fingerprint = fingerprint, split = split] {
    auto files = image_export(from.with(), fingerprint, split);
    if (files)
      from.answer.send(std::move(*files));
    else
      reply_error(from, files.error());
  });
  if (!taken) reply_error(from, {fault::busy, "The server is overloaded; try again"});
}

void get_aliases(const rest_request& from) {
  auto records = from.with().db.read();
  json_list list;
  auto& project = from.head->project;
  records.scan(table::aliases, project + "/", [&](std::string_view key, std::string_view bytes) {
    if (!may_see(from, records, alias_record::from_bytes(bytes))) return true;
    if (from.recursion() == 0)
      list.url("/1.0/images/aliases/", key.substr(project.size() + 1));
    else
      list.next() += alias_json(records, project, alias_record::from_bytes(bytes));
    return true;
  });
  reply_sync(from, std::move(list).take());
}

void get_alias(const rest_request& from) {
  auto records = from.with().db.read();
  auto alias =
      load<schema::ImageAliasEntry>(records, table::aliases, in_project(from.head->project, from.parameter(0)));
  if (!alias || !may_see(from, records, *alias)) return reply_error(from, {fault::not_found, "Alias not found"});
  reply_sync(from, alias_json(records, from.head->project, *alias), etag_of(alias->bytes()));
}

void post_aliases(const rest_request& from) {
  auto body = body_of<schema::ImageAliasesPost>(from);
  if (!body) return reply_error(from, body.error());
  body->read([&](schema::ImageAliasesPost::Reader post) {
    change_alias request{change_alias::verb::create,  from.head, text(post.getName()), text(post.getTarget()),
                         text(post.getDescription()), {}};
    ask_sync(from, role::images, "/1.0/images/aliases/" + request.name, request);
  });
}

namespace {

void change_alias_with(const rest_request& from, bool patch) {
  auto body = body_of<schema::ImageAliasPut>(from);
  auto given = given_fields(from);
  if (!body || !given) return reply_error(from, body ? given.error() : body.error());
  auto lacks = [&](std::string_view field) {
    return patch && std::find(given->begin(), given->end(), field) == given->end();
  };
  body->read([&](schema::ImageAliasPut::Reader put) {
    ask_sync(from, role::images, "",
             change_alias{change_alias::verb::update,
                          from.head,
                          from.parameter(0),
                          text(put.getTarget()),
                          text(put.getDescription()),
                          {},
                          lacks("target"),
                          lacks("description"),
                          from.etag()});
  });
}

} // namespace

void put_alias(const rest_request& from) { change_alias_with(from, false); }
void patch_alias(const rest_request& from) { change_alias_with(from, true); }

void post_alias(const rest_request& from) {
  auto body = body_of<schema::ImageAliasRename>(from);
  if (!body) return reply_error(from, body.error());
  auto to = body->read([](auto post) { return text(post.getName()); });
  ask_sync(from, role::images, "/1.0/images/aliases/" + to,
           change_alias{change_alias::verb::rename, from.head, from.parameter(0), {}, {}, to});
}

void delete_alias(const rest_request& from) {
  ask_sync(from, role::images, "", change_alias{change_alias::verb::remove, from.head, from.parameter(0)});
}

} // namespace troupe

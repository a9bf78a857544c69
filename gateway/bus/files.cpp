#include "gateway/bus/bytes.hpp"
#include "gateway/bus/inside.hpp"
#include "gateway/bus/methods.hpp"
#include "gateway/views/file_events.hpp"
#include "gateway/views/file_permissions.hpp"
#include "messages/try.hpp"

namespace troupe::on_bus {
namespace {

std::string file_path_of(const call_ptr& c) {
  auto out = text(parameter_of<capnp::Text>(c, "path"));
  if (out.empty()) refuse(fault::invalid, "The parameter \"path\" is missing");
  return out.front() == '/' ? out : "/" + out;
}

/// For a thread that may block.
std::function<void()> change_recorder(const place& at, const char* verb, const std::string& path) {
  return [&with = at.with(), head = at.head, names = at.names, verb, path] {
    record_file_change(with, *head, names, verb, path);
  };
}

using found_file = std::shared_ptr<file_info>;

kj::Promise<found_file> look_at(const call_ptr& c, const std::string& path) {
  return with_root(c->at, file_access::read, [path](const located_root& root) -> outcome<found_file> {
    auto info = root.driver->read_file(root, path);
    if (!info) return tl::unexpected{info.error()};
    return std::make_shared<file_info>(std::move(*info));
  });
}

void show(const call_ptr& c, const file_info& info) {
  using type = bus::FileView::Type;
  auto out = c->results<bus::FileView>();
  out.setType(info.type == 'd' ? type::DIRECTORY : info.type == 'l' ? type::SYMLINK : type::FILE);
  out.setUid(info.uid);
  out.setGid(info.gid);
  out.setMode(info.mode);
  out.setSize(info.size);
  out.setModified(info.modified);
  out.setTarget(info.target);
  fill(out.initEntries(static_cast<unsigned>(info.entries.size())), info.entries);
}

std::optional<uint32_t> given(int64_t value) {
  return value < 0 ? std::nullopt : std::optional{static_cast<uint32_t>(value)};
}

file_write how_to_write(char type, const call_ptr& c) {
  auto owner = parameter_of<bus::Files::Owner>(c, "owner");
  file_write how;
  how.type = type;
  how.uid = given(owner.getUid());
  how.gid = given(owner.getGid());
  how.mode = given(owner.getMode());
  if (how.mode) *how.mode &= 07777;
  return how;
}

using open_file = std::shared_ptr<const unique_fd>;

kj::Promise<open_file> make_file(const call_ptr& c, const std::string& path, const file_write& how,
                                 const file_permissions& modified) {
  return with_root(c->at, file_access::write, [path, how, modified](const located_root& root) -> outcome<open_file> {
    TRY(set_file_permissions(*root.driver, root, path, modified));
    auto file = root.driver->write_file(root, path, how);
    if (!file) return tl::unexpected{file.error()};
    auto held = std::make_shared<std::pair<unique_fd, std::shared_ptr<void>>>(std::move(*file), root.visit);
    return open_file{held, &held->first};
  });
}

kj::Promise<void> make(const call_ptr& c, const std::string& path, const file_write& how) {
  auto create = [path, how,
                 record = change_recorder(c->at, "pushed", path)](const located_root& root) -> outcome<bool> {
    TRY(root.driver->write_file(root, path, how));
    record();
    return true;
  };
  return with_root(c->at, file_access::write, create).ignoreResult();
}

} // namespace

kj::Promise<void> view_file(const call_ptr& c) {
  return look_at(c, file_path_of(c)).then([c](found_file&& info) { show(c, *info); });
}

kj::Promise<void> read_file(const call_ptr& c) {
  auto path = file_path_of(c);
  return look_at(c, path).then([c, path](found_file&& info) -> kj::Promise<void> {
    if (info->type != 'f') refuse(fault::invalid, "Only a regular file has bytes to read");
    tell_file_retrieved(c->with(), *c->at.head, c->at.names, path);
    show(c, *info);
    auto content = std::make_shared<const unique_fd>(std::move(info->content));
    if (info->streamed) return send_stream(c->at, content, parameter_of<bus::ByteStream>(c, "to"));
    return send_file(c->at, content, info->size, parameter_of<bus::ByteStream>(c, "to"));
  });
}

kj::Promise<void> write_file(const call_ptr& c) {
  auto path = file_path_of(c);
  auto how = how_to_write('f', c);
  how.append = parameter_of<bool>(c, "append");
  auto modified =
      parameter_of<bool>(c, "modifyExisting") ? file_permissions{how.uid, how.gid, how.mode} : file_permissions{};
  return make_file(c, path, how, modified).then([c, path](open_file&& file) {
    set_result(c, "to", receive_inside(c->at, file, change_recorder(c->at, "pushed", path)));
  });
}

kj::Promise<void> make_directory(const call_ptr& c) { return make(c, file_path_of(c), how_to_write('d', c)); }

kj::Promise<void> make_link(const call_ptr& c) {
  auto how = how_to_write('l', c);
  how.target = text(parameter_of<capnp::Text>(c, "target"));
  return make(c, file_path_of(c), how);
}

kj::Promise<void> remove_file(const call_ptr& c) {
  auto path = file_path_of(c);
  auto remove = [path, record = change_recorder(c->at, "deleted", path)](const located_root& root) -> outcome<bool> {
    TRY(root.driver->remove_file(root, path));
    record();
    return true;
  };
  return with_root(c->at, file_access::write, remove).ignoreResult();
}

} // namespace troupe::on_bus

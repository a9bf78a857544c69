#include "actors/storage/backup_files.hpp"

#include "actors/storage/backup_index.hpp"
#include "actors/storage/server_files.hpp"
#include "backends/host/replace_file.hpp"
#include "messages/try.hpp"

#include <algorithm>
#include <cerrno>
#include <fcntl.h>
#include <iterator>
#include <nlohmann/json.hpp>
#include <unistd.h>

namespace troupe {
namespace {

// The index is the largest of a backup's descriptions.
outcome<void> check_importable(const std::vector<archive_part>& parts) {
  auto index = std::ranges::find(parts, "backup/index.yaml", &archive_part::name);
  if (index == parts.end() || !index->content) return fail(fault::internal, "The backup has no index");
  auto read = read_backup_yaml(*index->content, "index.yaml");
  if (read) return {};
  return fail(fault::too_large,
              read.error().message + ", so it could not be imported. Delete snapshots, or export without them");
}

} // namespace

archive_part text_part(std::string name, std::string content) {
  archive_part out{std::move(name)};
  out.content = std::move(content);
  return out;
}

outcome<void> add_volume(std::vector<archive_part>& to, storage_driver& driver, backup_kind kind,
                         std::string_view snapshot, std::string_view volume) {
  auto root = driver.use(volume_named(volume));
  if (!root) return tl::unexpected{root.error()};
  auto parts = backup_parts(kind, "backup/" + backup_tree(kind, snapshot), std::move(*root));
  if (!parts) return tl::unexpected{parts.error()};
  std::move(parts->begin(), parts->end(), std::back_inserter(to));
  return {};
}

outcome<uint64_t> write_backup(const services& with, const saga_step& step, std::vector<archive_part> parts,
                               const progress_sink& progress, const cancel_token& stop) {
  TRY(check_importable(parts));
  auto how = TRY(parse_compression(get(step.args, "compression")));
  auto place = TRY(locate_files(with, backups_volume_key));
  auto directory = TRY(open_own_folder(place.path));
  std::string file{get(step.args, "file")};
  unique_fd into{openat(directory.get(), file.c_str(), O_RDWR | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, 0600)};
  if (!into) return fail_errno(errno, "Cannot create the backup file");
  auto size = TRY(pack_archive(std::move(parts), how, into, progress, &stop));
  TRY(sync_folder(directory.get(), place.path));
  return size;
}

outcome<step_done> stream_backup(const step_act& act, const download_stream& to, std::vector<archive_part> parts,
                                 const progress_sink& progress, const cancel_token& stop) {
  TRY(check_importable(parts));
  TRY(stream_archive(std::move(parts), TRY(parse_compression(act.arg("compression"))), to.fd(), progress, &stop));
  to.finish();
  return step_done{};
}

outcome<std::shared_ptr<unique_fd>> stream_instead(saga& plan) {
  if (plan.head->plan || !plan.head->request_id.empty())
    return fail(fault::unsupported, "A streamed export supports neither plans nor an Idempotency-Key");
  auto download = TRY(make_download());
  auto created = plan.commit.events.front();
  plan.commit = {};
  created.read([&](schema::Event::Reader event) {
    auto kind = text(event.getKind());
    plan.commit.events.push_back(lifecycle_event(*plan.head, kind, view(event.getEntity()), kind + "-exported",
                                                 plan.resources.front().second.front()));
  });
  plan.description = "Exporting";
  plan.resources.pop_back();
  plan.admit = nullptr;
  plan.owner = nullptr;
  plan.input = download.writer;
  return download.reader;
}

outcome<unique_fd> open_backup(const services& with, std::string_view file) {
  auto place = TRY(locate_files(with, backups_volume_key));
  unique_fd opened{open((place.path + '/').append(file).c_str(), O_RDONLY | O_NOFOLLOW | O_CLOEXEC)};
  if (!opened) return fail_errno(errno, "Cannot open the backup file");
  return opened;
}

outcome<void> forget_backup(const services& with, const saga_step& step) {
  auto place = TRY(locate_files(with, backups_volume_key));
  if (unlink((place.path + '/').append(get(step.args, "file")).c_str()) != 0 && errno != ENOENT)
    return fail_errno(errno, "Cannot remove the backup file");
  return {};
}

} // namespace troupe

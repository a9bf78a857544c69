#include "actors/config/server_keys.hpp"
#include "actors/config/value_forms.hpp"
#include "actors/jobs/former_members.hpp"
#include "actors/jobs/job_status.hpp"
#include "messages/try.hpp"

namespace troupe {
namespace {

// restic's other backends need programs or credentials that have no keys here.
constexpr value_form repository_form{
    "string", "an absolute path, or a location that starts with sftp:, s3: or rest:", [](std::string_view v) {
      return v.starts_with('/') || v.starts_with("sftp:") || v.starts_with("s3:") || v.starts_with("rest:");
    }};
constexpr auto& kept_count = forms::range<0, 100000>;

constexpr config_key backup_job_keys[] = {
    {"append_only", forms::boolean, "false", "Whether the job never deletes anything from the repository"},
    {"certificate", forms::lines, "",
     "PEM certificate of the S3 or REST server, or of its CA. If unset, the host's CAs"},
    {"claim", forms::boolean, "false",
     "Whether the retention includes what other servers have stored with this host and job name"},
    {"configuration", forms::boolean, "true", "Whether the configuration of the server or cluster is backed up too"},
    {"drill.schedule", forms::times, "", "When everything is started on an isolated network, as a test"},
    {"hooks.timeout", forms::span, "5M", "How long a hook may run in a guest"},
    {"host", forms::line, "",
     "Name of this server or cluster in the repository. If unset, the host name when the job is created"},
    {"instances", forms::line, "", "Patterns of instance names, separated by commas. A pattern with ! excludes"},
    {"keep.daily", kept_count, "", "Keep the last backup of this many days"},
    {"keep.hourly", kept_count, "", "Keep the last backup of this many hours"},
    {"keep.last", kept_count, "", "Keep this many of the latest backups"},
    {"keep.monthly", kept_count, "", "Keep the last backup of this many months"},
    {"keep.weekly", kept_count, "", "Keep the last backup of this many weeks"},
    {"keep.within", forms::span, "", "Keep all backups of this time before the latest one, such as 3d"},
    {"keep.yearly", kept_count, "", "Keep the last backup of this many years"},
    {"limits.upload", forms::size, "", "Bytes per second that are sent to the repository"},
    {"match", forms::line, "", "Select only what has user.KEY, or user.KEY=VALUE"},
    {"password",
     forms::lines,
     "",
     "Encrypts the repository. Nothing can be restored without it",
     {.required = true, .secret = true}},
    {"paused", forms::boolean, "false", "Whether the job is prevented from running. A recovered job starts paused"},
    {"projects", forms::line, "", "Patterns of project names. If unset, all projects"},
    {"prune.schedule", forms::times, "", "When expired backups are deleted. If unset, after each run"},
    {"repository", repository_form, "", "Location of the restic repository", {.required = true}},
    {"reserve", forms::size, "64MiB",
     "Space that is set aside in a directory or SFTP repository, for pruning it when it is full"},
    {"retries", forms::range<0, 10>, "3", "How often a scheduled run is repeated if it fails"},
    {"retries.delay", forms::span, "10M", "The wait before the first repeat. It doubles for each further one"},
    {"s3.access_key", forms::line, "", "Access key ID of an S3 repository"},
    {"s3.region", forms::line, "", "Region of an S3 repository"},
    {"s3.secret_key", forms::lines, "", "Secret access key of an S3 repository", {.secret = true}},
    {"schedule", forms::times, "", "When backups are made. Separate several schedules by a comma and a space"},
    {"schedule.grace", forms::span, "6H", "How long after a scheduled time the job is overdue"},
    {"sftp.command", forms::line, "", "Command that connects to the SFTP server. If unset, ssh with root's keys"},
    {"timeout", forms::span, "15M", "How long restic may be without progress"},
    {"verify.boot", forms::boolean, "false",
     "Whether a verification restores each instance, and boots it without a network"},
    {"verify.data", forms::range<0, 100>, "10", "Percentage of the stored data that a verification reads"},
    {"verify.schedule", forms::times, "", "When the repository is verified"},
    {"volumes", forms::line, "", "Patterns of custom volumes, as NAME or POOL/NAME"},
};

outcome<void> validate_backup_job(resource_change& change) {
  auto config = to_map(change.after.asReader().as<schema::JobSpec>().getConfig());
  auto before = to_map(change.before.as<schema::JobSpec>().getConfig());
  TRY(trim_secrets(backup_job_keys, config));
  config.emplace("host", get(before, "host", change.with.server_name));
  for (const auto& [key, value] : config)
    if (is_true(get(config, "append_only")) && matches_key("keep. prune.", key))
      return fail(fault::invalid,
                  "An append-only job deletes nothing; set " + key + " on the server that prunes the repository");
  for (const std::string key : {"timeout", "hooks.timeout"})
    if (auto seconds = TRY(later_by(0, get(config, key, "1S"))); seconds < 1 || seconds > TRY(later_by(0, "1w")))
      return fail(fault::invalid, "The key " + key + " must be between a second and a week");
  return settle_job_config(change, config);
}

outcome<void> apply_backup_job(resource_change& change) {
  TRY(common_job_hooks().apply(change));
  auto password = [](capnp::DynamicStruct::Reader spec) {
    return to_map(spec.as<schema::JobSpec>().getConfig())["password"];
  };
  if (change.creates() || (change.updates() && password(change.before) != password(change.after.asReader())))
    change.plan.commit.writes.push_back(put_fresh_password(change.records, *change.id.kind, change.name()));
  return {};
}

} // namespace

resource_hooks backup_job_hooks() {
  auto hooks = common_job_hooks();
  hooks.example = R"({"name": "nightly", "config": {"repository": "/mnt/backups/troupe", "password": "change me"}})";
  hooks.keys = backup_job_keys;
  hooks.validate = validate_backup_job;
  hooks.apply = apply_backup_job;
  return hooks;
}

} // namespace troupe

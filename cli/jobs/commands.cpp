#include "cli/jobs/commands.hpp"

#include "cli/list/list.hpp"
#include "cli/resources/arguments.hpp"
#include "messages/resource_kinds.hpp"

namespace troupe {
namespace {

using enum argument::kind;

constexpr argument job{"JOB", required_positional, "name of the job, or REMOTE:NAME"};
constexpr argument what{"WHAT", required_positional, "INSTANCE, POOL/VOLUME, or @config"};
constexpr argument at{"--at", text, "the latest backup up to this local time, such as \"2026-01-31 14:00\""};
constexpr argument id{"--id", text, "the backup with this ID"};
constexpr argument host{"--host", text, "only backups of this host, if the repository has several"};
constexpr argument writer{"--server", text, "only backups of the server whose ID begins so"};
constexpr argument only_check{"--dry-run", flag, "only check and list what would be done"};
constexpr argument only_member{"--target", text, "in a cluster: only this member (default: all)"};
constexpr argument pool{"POOL", required_positional, "storage pool, or REMOTE:POOL"};
constexpr argument compression{"--compression", text,
                               "none, gzip, zstd, xz and so on (default: the project's or server's)"};
constexpr argument optimized{"--optimized-storage", flag, "store btrfs or ZFS streams instead of files"};
constexpr argument archive{"FILE", required_positional, "archive to write; - for stdout"};

constexpr argument job_list_arguments[] = {arg::remote, list_format, list_columns};
constexpr argument backup_job_arguments[] = {job, only_check, only_member};
constexpr argument replication_job_arguments[] = {
    job,
    {"INSTANCE", words, "with --overwrite: names or patterns (default: all)"},
    only_check,
    {"--overwrite", flag, "replace earlier copies of the same instances, and keep their data in the trash"}};
constexpr argument drill_arguments[] = {job,
                                        {"INSTANCE", words, "names or patterns (default: everything)"},
                                        {"--keep", flag, "leave the copies running"},
                                        {"--end", flag, "delete the copies of a drill that was kept"},
                                        only_member};
constexpr argument password_arguments[] = {job, {"--force", flag, "also if other servers use the repository"}};
constexpr argument backup_status_arguments[] = {
    arg::remote,
    {"--check", flag, "fail unless everything has a current backup or replica"},
    list_format,
    list_columns};
constexpr argument backup_browse_arguments[] = {
    job,         what,        {"PATH", positional, "directory in it", "/"}, at, id, host, writer, arg::member,
    list_format, list_columns};
constexpr argument failover_arguments[] = {job,
                                           {"INSTANCE", words, "names or patterns (default: all replicas)"},
                                           {"--force", flag, "do not contact the source"},
                                           only_check};
constexpr argument backup_list_arguments[] = {
    job,         {"WHAT", positional, "only those of INSTANCE, POOL/VOLUME or @config"},
    host,        writer,
    arg::member, list_format,
    list_columns};
constexpr argument backup_restore_arguments[] = {
    job,
    what,
    {"NEW-NAME", positional, "name of the restored instance or volume (default: its own)"},
    at,
    id,
    host,
    writer,
    {"-s,--storage", text, "storage pool (default: its own)"},
    {"--target-project", text, "project to restore into (default: its own)"},
    {"--in-place", flag, "replace the data of the original, and keep its present data in the trash"},
    {"--no-trash", flag, "with --in-place: delete its present data"},
    {"--with-volumes", flag, "also the instance's volumes, from the same instant"},
    {"-p,--profile", texts, "profile to use instead of its own"},
    {"--no-profiles", flag, "use no profiles"},
    {"--expanded", flag, "use no profiles, but the settings that they had in the backup"},
    {"-c,--config", texts, "KEY=VALUE: change a key; KEY= unsets it"},
    {"-d,--device", texts, "DEVICE,KEY=VALUE: change a device; DEVICE,type=none disables it"},
    only_check,
    arg::member};
constexpr argument backup_pull_arguments[] = {
    job,
    what,
    {"PATH", required_positional, "file or directory in it"},
    {"FILE", required_positional, "local file, or - for stdout; a directory is written as a tar archive"},
    at,
    id,
    host,
    writer,
    arg::member};
constexpr argument backup_delete_arguments[] = {job, {"ID", required_words, "IDs of the backups"}, arg::member};
constexpr argument backup_recover_arguments[] = {
    {"SETTINGS", required_words, "keys of a backup job: repository=..., password=- and credentials"},
    at,
    host,
    writer,
    only_check};
constexpr argument export_arguments[] = {{"INSTANCE", required_positional, "name, or REMOTE:NAME"},
                                         archive,
                                         {"--instance-only", flag, "omit the snapshots"},
                                         optimized,
                                         compression};
constexpr argument import_arguments[] = {{"FILE", required_positional, "archive of `troupe export` or `lxc export`"},
                                         {"NAME", positional, "name, REMOTE: or REMOTE:NAME (default: its own)"},
                                         {"-s,--storage", text, "storage pool (default: its own)"},
                                         arg::member};
constexpr argument volume_export_arguments[] = {
    pool,       {"VOLUME", required_positional, "name of the custom volume"},
    archive,    {"--volume-only", flag, "omit the snapshots"},
    optimized,  compression,
    arg::member};
constexpr argument volume_import_arguments[] = {
    pool,
    {"FILE", required_positional, "archive of a volume, or an ISO image"},
    {"NAME", positional, "name of the volume (default: its own; of an ISO image, the file's)"},
    {"--type", text, "backup or iso (default: iso if the file's name ends in .iso)", "", "backup iso"},
    arg::member};

} // namespace

std::span<const command> job_commands() {
  constexpr auto usual = usual_server::default_remote;
  auto *backup = find_resource_kind("backup_job"), *replication = find_resource_kind("replication_job");
  static const command rows[] = {
      {"export", "Write an instance to an archive", export_arguments, run_export,
       "    troupe export web web.tar.gz\n"
       "    troupe export web - --compression none | ssh vault 'cat >web.tar'\n"},
      {"import", "Create an instance from an archive", import_arguments, run_import},
      {"storage volume export", "Write a custom volume to an archive", volume_export_arguments, run_volume_export},
      {"storage volume import", "Create a custom volume from an archive or an ISO image", volume_import_arguments,
       run_volume_import},
      {"backup-job list", "List backup jobs with their last result", job_list_arguments, run_job_list, "", usual,
       backup},
      {"backup-job run", "Create the backups of a job now", backup_job_arguments, run_job_run, "", usual, backup},
      {"backup-job verify", "Check the repository of a job now", backup_job_arguments, run_job_verify, "", usual,
       backup},
      {"backup-job prune", "Delete the expired backups of a job now", backup_job_arguments, run_job_prune, "", usual,
       backup},
      {"backup-job drill", "Start the latest backups on an isolated network", drill_arguments, run_job_drill, "", usual,
       backup},
      {"backup-job change-password", "Replace the password of the repository", password_arguments,
       run_job_change_password, "    troupe backup-job change-password nightly <new-password.txt\n", usual, backup},
      {"backup status", "Show what has a backup or replica, and how old it is", backup_status_arguments,
       run_backup_status},
      {"backup list", "List the backups in the repository of a job", backup_list_arguments, run_backup_list},
      {"backup restore", "Restore an instance, a volume or the configuration", backup_restore_arguments,
       run_backup_restore,
       "    troupe backup restore nightly web web-old --at \"2026-01-31 14:00\"\n"
       "    troupe backup restore nightly default/data data-old\n"},
      {"backup browse", "List a directory in a backup", backup_browse_arguments, run_backup_browse},
      {"backup pull", "Download a file or directory from a backup", backup_pull_arguments, run_backup_pull,
       "    troupe backup pull nightly web /etc/hosts hosts\n"
       "    troupe backup pull nightly web /var/www - | tar -x\n"},
      {"backup delete", "Delete backups from the repository", backup_delete_arguments, run_backup_delete},
      {"backup pin", "Keep backups, whatever the retention says", backup_delete_arguments, run_backup_pin},
      {"backup unpin", "Let pinned backups expire again", backup_delete_arguments, run_backup_unpin},
      {"backup recover", "Restore a whole server from a repository", backup_recover_arguments, run_backup_recover,
       "    troupe backup recover repository=sftp:vault:/backups password=- <password.txt\n\n"
       "It creates only what the server lacks, so it can be repeated. Instances are not started.\n"
       "The recovered jobs are paused.\n"},
      {"replication-job list", "List replication jobs with their last result", job_list_arguments, run_job_list, "",
       usual, replication},
      {"replication-job run", "Update the replicas of a job now", replication_job_arguments, run_job_run, "", usual,
       replication},
      {"replication-job drill", "Start copies of the replicas on an isolated network", drill_arguments, run_job_drill,
       "", usual, replication},
      {"replication-job failover", "Turn replicas into instances, and start them", failover_arguments, run_job_failover,
       "If the source answers, its instances are first stopped and replicated once more.\n", usual, replication},
  };
  return rows;
}

} // namespace troupe

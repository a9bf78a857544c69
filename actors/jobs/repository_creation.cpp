// Two concurrent calls of `restic init` both succeed, and leave a key that does not fit the repository. A location has
// many spellings, so a server or cluster creates only one repository at a time.
#include "actors/jobs/backups.hpp"
#include "actors/jobs/job_status.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/sha256.hpp"
#include "runtime/base/text.hpp"

#include <filesystem>
#include <sys/file.h>
#include <sys/stat.h>

namespace troupe {
namespace {

constexpr const char* creation_claim_key = "backup repository creation";
constexpr const char* creation_holder_key = "backup repository creator"; // MEMBER CLAIM; older releases set none
constexpr std::chrono::seconds creation_claim_time{200};                 // longer than the time limits of a creation
constexpr std::chrono::seconds directory_lock_patience{60};

/// Leaves `lock` open, and locked if the file system can.
outcome<void> lock_file(const std::string& path, unique_fd& lock) {
  lock = TRY(open_path(path, O_RDWR | O_CREAT | O_NOFOLLOW));
  if (flock(lock.get(), LOCK_EX | LOCK_NB) == 0) return {};
  if (errno == EWOULDBLOCK) return fail(fault::busy, "Another server is creating the repository");
  log().warn("Cannot lock {}, so no other server may create the repository now", path);
  return {};
}

// A claim expires, because its member may have died. That member's clock may have been ahead. The caller has this
// member's turn, so a claim of this member is that of an interrupted job.
outcome<void> claim_creation(const job_run& run) {
  auto holder = std::to_string(own_member(run.with.db.read())) + ' ';
  for (;;) {
    auto seen = unchanged(run.with.db.read(), table::counters, creation_claim_key);
    std::chrono::seconds age{now_seconds() - parse_number<int64_t>(seen.value.value_or("")).value_or(0)};
    auto is_free = [&] { return unchanged(run.with.db.read(), seen.where, seen.key).value != seen.value; };
    bool is_own = run.with.db.read().get(table::counters, creation_holder_key) == holder + seen.value.value_or("");
    if (is_clustered(run.with.db.read()) && !is_own && age < creation_claim_time)
      TRY(run.context.await_records(std::min(creation_claim_time - age, creation_claim_time), is_free));
    auto claim = std::to_string(now_seconds());
    auto claimed = run.context.commit(
        {{seen}, {{seen.where, seen.key, claim}, {table::counters, creation_holder_key, holder + claim}}});
    if (claimed || claimed.error().code != fault::precondition) return claimed;
  }
}

bool has_used_repository(const snapshot& records, const job_record& job, member_id member) {
  auto location = sha256_hex(get(job.config, "repository"));
  return stored_job_state(records, job, member).read([&](auto s) { return view(s.getRepository()) == location; });
}

// A repository that has existed is never created again: its file system may only be unmounted.
outcome<void> check_never_existed(const job_run& run) {
  auto records = run.with.db.read();
  for (auto& job : all_jobs(records))
    for (auto member : members_of_job(records, job))
      if (normalized_repository(job) == normalized_repository(run.job) && has_used_repository(records, job, member))
        return fail(fault::not_found, "The repository does not exist or cannot be reached, but the job " + job.name +
                                          " has used it" +
                                          (member == own_member(records) ? "" : " on another cluster member"));
  return {};
}

// The lock file excludes other servers that share the directory.
outcome<void> create_in_directory(const job_run& run, const std::string& directory) {
  TRY(run.context.blocking([&] {
    std::error_code problem;
    if (std::filesystem::create_directories(directory, problem)) chmod(directory.c_str(), 0700);
    return problem ? fail_errno(problem.value(), "Cannot create " + directory) : outcome<void>{};
  }));
  auto path = directory + "/creation.lock";
  unique_fd lock;
  TRY(run.context.retry(directory_lock_patience,
                        [&] { return run.context.blocking([&] { return lock_file(path, lock); }); }));
  return run.context.blocking([&]() -> outcome<void> {
    bool exists = access((directory + "/config").c_str(), F_OK) == 0;
    TRY((exists ? open_repository : create_repository)(repository_of(run), run.context.stop));
    unlink(path.c_str());
    return {};
  });
}

outcome<void> open_or_create_repository(const job_run& run) {
  auto opened = in_repository(run, open_repository);
  if (opened || opened.error().code != fault::not_found) return opened;
  TRY(check_never_existed(run));
  auto location = run.setting("repository");
  return location.starts_with('/') ? create_in_directory(run, location) : in_repository(run, create_repository);
}

outcome<void> remember_repository(const job_run& run) {
  return run.change_state([&](schema::JobState::Builder state) {
    state.setRepository(sha256_hex(run.setting("repository")));
    state.setPassword(run.setting("password"));
  });
}

} // namespace

std::string normalized_repository(const job_record& job) {
  std::string location{get(job.config, "repository")};
  if (location.starts_with('/')) location = std::filesystem::path{location}.lexically_normal();
  return std::string{trimmed(location, "/")};
}

outcome<void> prepare_repository(job_run& run) {
  auto member = own_member(run.with.db.read());
  if (has_used_repository(run.with.db.read(), run.job, member)) return check_password(run);
  if (run.is_dry) {
    auto opened = in_repository(run, open_repository);
    if (opened || opened.error().code != fault::not_found) return opened;
    return check_never_existed(run).map([&] {
      run.report({"The repository", "create", "", "It does not exist yet, or cannot be reached"});
    });
  }
  awaited<step_turns::turn> later;
  auto turn = run.with.turns->take(creation_claim_key, later); // among the jobs of this server
  if (!turn) TRY(run.context.wait([&] { return later.is_ready(); }));
  TRY(claim_creation(run));
  auto done =
      open_or_create_repository(run).and_then([&] { return in_repository(run, check_repository_keys); }).and_then([&] {
        return remember_repository(run);
      });
  TRY(run.context.commit_planned([](const snapshot&) {
    return batch{{}, {erase(table::counters, creation_claim_key), erase(table::counters, creation_holder_key)}};
  }));
  return done;
}

} // namespace troupe

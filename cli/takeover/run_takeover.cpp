#include "cli/base/fields.hpp"
#include "cli/base/questions.hpp"
#include "cli/list/text.hpp"
#include "cli/takeover/inventory.hpp"
#include "cli/takeover/runs.hpp"
#include "cli/takeover/steps.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <filesystem>
#include <iostream>

namespace troupe {

using nlohmann::json;

namespace {

void print_sentences(const std::string& title, const json& sentences) {
  if (!sentences.empty()) std::cout << title << '\n';
  for (auto& each : sentences) std::cout << " - " << printable(each.get<std::string>()) << '\n';
}

void print_review(const old_server& old, const json& all) {
  size_t running = 0, snapshots = 0;
  for (auto& each : all["instances"]) running += text_of(each, "status") != "Stopped";
  for (auto* section : {"instances", "volumes"})
    for (auto& each : all[section]) snapshots += each["snapshots"].size();
  std::cout << old.title << " in " << old.directory << " has:\n";
  for (auto* section :
       {"projects", "pools", "networks", "profiles", "images", "volumes", "instances", "certificates"}) {
    std::cout << "  " << section << ": " << all[section].size() << '\n';
    for (const auto& each : all[section]) {
      auto project = each.value("project", "default");
      std::cout << "    "
                << printable((project == "default" ? "" : project + '/') +
                             each.value("name", text_of(each, "fingerprint")))
                << '\n';
    }
  }
  std::cout << "  snapshots: " << snapshots << "\nThe takeover stops and starts the running instances (" << running
            << "). Logs, warnings and operations stay behind.\n";
  print_sentences("These will behave differently:", all["differences"]);
  print_sentences("These prevent the takeover:", all["obstacles"]);
}

outcome<void> confirm_switch(const invocation& call, const std::string& question) {
  if (call.flag("--yes") || TRY(questions{std::cin, std::cout}.yes_no(question, false))) return {};
  return fail(fault::cancelled, "Nothing was changed");
}

outcome<void> resume_once(takeover_journal& journal) {
  if (journal.phase() != takeover_phase::restarting) TRY(await_answer(journal.daemon(), "/1.0", 120));
  if (journal.phase() != takeover_phase::starting) return switch_back(journal);
  announce_step("Starting the instances in Troupe");
  auto start = [&] {
    return await_requests(journal.daemon()).and_then([&] { return start_in_order(journal.daemon(), journal.running); });
  };
  auto started = start();
  if (!started && await_answer(journal.daemon(), "/1.0", 120)) started = start(); // the daemon may have been restarted
  if (!started && !journal.daemon().get("/1.0")) return started;
  TRY(journal.enter(takeover_phase::done));
  if (started) return {};
  return fail(started.error().code,
              "Troupe has the server, and `troupe takeover --undo` returns it. " + started.error().message);
}

// Each step can be repeated, so a daemon that was restarted meanwhile costs only one attempt.
outcome<void> resume_takeover(takeover_journal& journal) {
  outcome<void> done;
  for (int attempt = 0; attempt < 3 && journal.is_pending(); ++attempt) done = resume_once(journal);
  if (!journal.is_pending()) return done;
  return fail(done.error().code, done.error().message + ". Remove the cause, and run: troupe takeover --resume");
}

/// A second process, which completes or undoes the takeover if this one is killed or loses its terminal. It is forked
/// before the journal is opened, so that it does not hold the lock.
class takeover_guard {
public:
  static outcome<takeover_guard> start(const std::string& state_directory) {
    auto ends = TRY(make_pipe());
    std::cout.flush();
    pid_t child = fork();
    if (child < 0) return fail_errno(errno, "Cannot start a process");
    if (child > 0) return takeover_guard{std::move(ends.write)};
    ends.write.reset();
    setsid();
    if (char dismissed = 0; read(ends.read.get(), &dismissed, 1) == 1) _exit(0);
    auto journal = takeover_journal::open(state_directory);
    auto done = journal ? resume_takeover(*journal) : tl::unexpected{journal.error()};
    if (!done) std::cerr << "Error: " << printable(done.error().message) << std::endl;
    _exit(done ? 0 : 1);
  }
  /// Without this call it acts, also after an exception.
  void dismiss() { static_cast<void>(write_all(pipe_.get(), "x", "")); }

private:
  explicit takeover_guard(unique_fd pipe) : pipe_{std::move(pipe)} {}
  unique_fd pipe_;
};

outcome<void> take_over_server(const invocation& call, takeover_journal& journal) {
  if (journal.phase() == takeover_phase::done)
    return fail(fault::wrong_state, journal.old.title + " has been taken over; use --undo or --finish");
  journal.old = TRY(old_server::find(call.text("--from")));
  journal.inventory = TRY(review_old_server(journal.daemon(), journal.old));
  print_review(journal.old, journal.inventory);
  if (!journal.inventory["obstacles"].empty())
    return fail(fault::wrong_state, "The server cannot be taken over as it is");
  if (call.flag("--dry-run")) return {};
  TRY(confirm_switch(call, "Take over " + journal.old.title + " now?"));
  if (auto switched = switch_to_troupe(journal); !switched) {
    std::cerr << "The takeover failed, and is undone: " << printable(switched.error().message) << std::endl;
    TRY(resume_takeover(journal));
    return fail(switched.error().code,
                switched.error().message + ". " + journal.old.title + " has the server, as before");
  }
  TRY(resume_takeover(journal));
  announce_step(
      "Troupe has taken over. `troupe takeover --undo` returns the server, until you run `troupe takeover --finish`.");
  return {};
}

outcome<void> undo_takeover(const invocation& call, takeover_journal& journal) {
  auto compared = TRY(review_undo(journal));
  auto& title = journal.old.title;
  std::cout << title << " gets the present data, and the configuration from before the takeover.\n";
  print_sentences("These were deleted in Troupe. " + title + " will list them until you delete them there:",
                  compared["deleted"]);
  print_sentences("These were created in Troupe, and will be deleted. Export them to keep them:", compared["dropped"]);
  print_sentences("These will be privileged again:", compared["privileged"]);
  print_sentences(title + " does not know these. Export and delete them, or give them their former names:",
                  compared["added"]);
  if (!compared["added"].empty()) return fail(fault::wrong_state, "The takeover cannot be undone as it is");
  if (call.flag("--dry-run")) return {};
  TRY(confirm_switch(call, "Return the server to " + title + " now?"));
  journal.running = TRY(running_instances(journal.daemon()));
  if (std::any_of(journal.running.begin(), journal.running.end(),
                  [](auto& each) { return each.value("ephemeral", false); }))
    return fail(fault::wrong_state, "An ephemeral instance runs, and would be deleted when it stops");
  TRY(journal.enter(takeover_phase::releasing));
  TRY(resume_takeover(journal));
  announce_step(title + " has the server again.");
  return {};
}

outcome<void> finish_takeover(const invocation& call, takeover_journal& journal) {
  if (call.flag("--dry-run")) return call.misuse("--finish has no dry run");
  auto endangered = TRY(data_lost_by_purge(journal));
  print_sentences("Purging the package of " + journal.old.title + " would delete these:", endangered);
  if (!endangered.empty())
    return fail(fault::wrong_state, "The takeover cannot be finished while data is in the old server's directories. "
                                    "Move or delete it, as how-to/takeover.md in the manual describes");
  TRY(confirm_switch(call, "Afterwards the takeover cannot be undone. Finish it?"));
  TRY(ask_daemon(journal.daemon(), "finish", journal.inventory["pools"]));
  TRY(journal.enter(takeover_phase::none));
  announce_step("The takeover is final. Keep the client lxc or incus if you remove the old server's package.");
  return {};
}

outcome<void> run_takeover_action(const invocation& call, const std::string& state_directory) {
  auto journal = TRY(takeover_journal::open(state_directory));
  if (call.flag("--resume")) return resume_takeover(journal);
  if (journal.is_pending())
    return fail(fault::wrong_state, "A takeover was interrupted; run: troupe takeover --resume");
  if (!call.flag("--undo") && !call.flag("--finish")) return take_over_server(call, journal);
  if (journal.phase() != takeover_phase::done) return fail(fault::not_found, "There is no takeover to undo or finish");
  return call.flag("--undo") ? undo_takeover(call, journal) : finish_takeover(call, journal);
}

} // namespace

outcome<void> run_takeover(const invocation& call) {
  if (call.flag("--undo") + call.flag("--finish") + call.flag("--resume") > 1 ||
      (call.flag("--resume") && call.flag("--dry-run")))
    return call.misuse("Use only one of --undo, --finish and --resume, and no --dry-run with --resume");
  if (geteuid() != 0) return fail(fault::forbidden, "Only root can run a takeover");
  auto state_directory = std::filesystem::absolute(call.dir).string();
  auto guard = TRY(takeover_guard::start(state_directory));
  auto done = run_takeover_action(call, state_directory);
  guard.dismiss();
  return done;
}

} // namespace troupe

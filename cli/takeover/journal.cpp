#include "cli/takeover/journal.hpp"

#include "cli/base/arriving_file.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <filesystem>
#include <sys/file.h>
#include <sys/stat.h>

namespace troupe {

outcome<takeover_journal> takeover_journal::open(const std::string& state_directory) {
  takeover_journal out;
  out.state_directory_ = state_directory;
  if (mkdir(out.directory().c_str(), 0700) != 0 && errno != EEXIST)
    return fail_errno(errno, "Cannot create " + out.directory());
  TRY(sync_folder(state_directory));
  out.lock_ = TRY(open_path(out.directory(), O_RDONLY | O_DIRECTORY));
  if (flock(out.lock_.get(), LOCK_EX) != 0) return fail_errno(errno, "Cannot lock " + out.directory());
  auto text = read_whole_file(out.directory() + "/journal.json");
  if (!text && text.error().code == fault::not_found) return out;
  auto stored = parse_json(TRY(std::move(text)));
  out.phase_ = stored.at("phase");
  out.old = stored.at("old");
  out.inventory = std::move(stored.at("inventory"));
  out.own_server = std::move(stored.at("own_server"));
  out.running = std::move(stored.at("running"));
  return out;
}

// The file "pending" makes systemd resume the takeover after a reboot. It exists whenever that may be needed.
outcome<void> takeover_journal::enter(takeover_phase next) {
  phase_ = next;
  if (is_pending()) TRY(replace_file(directory(), "pending", ""));
  nlohmann::json all{
      {"phase", next}, {"old", old}, {"inventory", inventory}, {"own_server", own_server}, {"running", running}};
  if (next == takeover_phase::none)
    unlink((directory() + "/journal.json").c_str());
  else
    TRY(replace_file(directory(), "journal.json", dump_json(all), 0600));
  if (next == takeover_phase::none) std::filesystem::remove_all(directory() + "/descriptions"); // of the daemon
  if (!is_pending()) unlink((directory() + "/pending").c_str());
  return sync_folder(directory());
}

} // namespace troupe

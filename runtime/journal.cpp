#include "runtime/journal.hpp"

#include "runtime/base/text.hpp"

#include <algorithm>
#include <cstdlib>
#include <dlfcn.h>
#include <mutex>
#include <spdlog/sinks/base_sink.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <syslog.h>
#include <unistd.h>

namespace troupe {
namespace {

thread_local std::span<const log_field> fields_now;

int priority_of(spdlog::level::level_enum level) {
  switch (level) {
    case spdlog::level::critical:
      return LOG_CRIT;
    case spdlog::level::err:
      return LOG_ERR;
    case spdlog::level::warn:
      return LOG_WARNING;
    case spdlog::level::info:
      return LOG_INFO;
    default:
      return LOG_DEBUG;
  }
}

std::string named(std::string_view name, std::string_view value) {
  return "TROUPE_" + upper(name) + "=" + std::string{value};
}

// The journal itself escapes what a terminal would obey, and adds the time.
class journal_sink final : public spdlog::sinks::base_sink<std::mutex> {
public:
  explicit journal_sink(journal_send send) : send_{send} {}

protected:
  void sink_it_(const spdlog::details::log_msg& entry) override {
    std::vector<std::string> texts{"MESSAGE=" + std::string{entry.payload.data(), entry.payload.size()},
                                   "PRIORITY=" + std::to_string(priority_of(entry.level)), "SYSLOG_IDENTIFIER=trouped"};
    for (auto& [name, value] : fields_now)
      if (!value.empty()) texts.push_back(named(name, value));
    std::vector<iovec> pieces;
    pieces.reserve(texts.size());
    for (auto& text : texts) pieces.push_back({text.data(), text.size()});
    send_(pieces.data(), static_cast<int>(pieces.size()));
  }
  void flush_() override {}

private:
  journal_send send_;
};

// systemd tells a service which file stderr was: a shell in between may have led it elsewhere.
bool stderr_is_the_journal() {
  const char* said = std::getenv("JOURNAL_STREAM");
  struct stat found {};
  if (!said || ::fstat(STDERR_FILENO, &found) != 0) return false;
  return said == std::to_string(found.st_dev) + ":" + std::to_string(found.st_ino);
}

} // namespace

entry_fields::entry_fields(std::span<const log_field> fields) noexcept { fields_now = fields; }
entry_fields::~entry_fields() { fields_now = {}; }

spdlog::sink_ptr make_journal_sink(journal_send send) { return send ? std::make_shared<journal_sink>(send) : nullptr; }

// Loaded only here: whoever has systemd has the library, and nobody else needs it.
spdlog::sink_ptr make_journal_sink() {
  if (!stderr_is_the_journal()) return nullptr;
  auto* library = ::dlopen("libsystemd.so.0", RTLD_NOW | RTLD_LOCAL);
  return make_journal_sink(library ? reinterpret_cast<journal_send>(::dlsym(library, "sd_journal_sendv")) : nullptr);
}

} // namespace troupe

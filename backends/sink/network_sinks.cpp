#include "backends/module.hpp"
#include "backends/sink/module/entry.hpp"
#include "backends/sink/writers.hpp"

#include <dlfcn.h>
#include <functional>
#include <mutex>

namespace troupe {
namespace {

// Asked for each time: what it needs may be installed while the daemon runs.
outcome<void*> module() { return load_module("troupe-sinks.so", "Webhook and NATS sinks"); }

using maker = std::function<std::unique_ptr<sink_writer>(void* module)>;

/// A sink whose module could not be loaded when it began.
class late_sink final : public sink_writer {
public:
  explicit late_sink(maker make) : make_{std::move(make)} {}

  sink_progress write(std::span<const sink_record> records) override {
    if (auto failure = load()) return {0, failure};
    return writer_->write(records);
  }
  void stop() override {
    std::lock_guard held{lock_};
    stopped_ = true;
    if (writer_) writer_->stop();
  }

private:
  std::optional<error> load() {
    std::lock_guard held{lock_};
    if (stopped_) return error{fault::cancelled, "The sink was stopped"};
    if (writer_) return std::nullopt;
    auto loaded = module();
    if (!loaded) return loaded.error();
    writer_ = make_(*loaded);
    return std::nullopt;
  }

  const maker make_;
  std::mutex lock_;
  std::unique_ptr<sink_writer> writer_; // never replaced
  bool stopped_ = false;
};

template <class Entry, class... Args>
std::unique_ptr<sink_writer> make(const char* name, const Args&... args) {
  maker make = [name, args...](void* loaded) {
    return std::unique_ptr<sink_writer>{reinterpret_cast<Entry*>(dlsym(loaded, name))(args...)};
  };
  if (auto loaded = module()) return make(*loaded);
  return std::make_unique<late_sink>(std::move(make));
}

} // namespace

std::unique_ptr<sink_writer> make_webhook_sink(const config_map& config) {
  return make<decltype(troupe_make_webhook_sink)>("troupe_make_webhook_sink", config);
}

std::unique_ptr<sink_writer> make_nats_sink(const std::string& name, const config_map& config) {
  return make<decltype(troupe_make_nats_sink)>("troupe_make_nats_sink", name, config);
}

std::unique_ptr<sink_writer> make_loki_sink(const config_map& config) {
  return make<decltype(troupe_make_loki_sink)>("troupe_make_loki_sink", config);
}

std::unique_ptr<sink_writer> make_syslog_sink(const config_map& config) {
  return make<decltype(troupe_make_syslog_sink)>("troupe_make_syslog_sink", config);
}

std::unique_ptr<sink_writer> make_mail_sink(const config_map& config) {
  return make<decltype(troupe_make_mail_sink)>("troupe_make_mail_sink", config);
}

std::unique_ptr<sink_writer> make_chat_sink(const config_map& config) {
  return make<decltype(troupe_make_chat_sink)>("troupe_make_chat_sink", config);
}

std::unique_ptr<sink_writer> make_otlp_sink(const config_map& config) {
  return make<decltype(troupe_make_otlp_sink)>("troupe_make_otlp_sink", config);
}

bool is_sink_url(const std::string& value, std::initializer_list<std::string_view> schemes, bool with_path) {
  auto loaded = module();
  if (!loaded) return false;
  auto* fits = reinterpret_cast<decltype(troupe_url_fits)*>(dlsym(*loaded, "troupe_url_fits"));
  return fits(value, {schemes.begin(), schemes.size()}, with_path);
}

outcome<void> check_network_sinks() {
  auto loaded = module();
  return loaded ? outcome<void>{} : tl::unexpected{loaded.error()};
}

} // namespace troupe

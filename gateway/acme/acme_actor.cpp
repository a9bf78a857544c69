#include "gateway/acme/acme.hpp"

#include "actors/messaging/cluster_view.hpp"
#include "actors/messaging/warnings.hpp"
#include "actors/operations/operation_record.hpp"
#include "backends/storage/run_program.hpp"
#include "gateway/acme/lego.hpp"
#include "gateway/cluster/management.hpp"
#include "gateway/trust/server_certificate.hpp"
#include "gateway/trust/tls_listeners.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <caf/event_based_actor.hpp>
#include <csignal>
#include <sys/mman.h>

namespace troupe {
namespace {

constexpr warning_kind acme_failed{"Failed to renew the ACME certificate", schema::Warning::Severity::HIGH};
constexpr std::chrono::hours acme_check_period{1}; // also the pause after a failure, which CAs limit
constexpr std::chrono::minutes lego_patience{15};
// In table::counters: the CA of the certificate that is installed.
constexpr const char* acme_issuer_key = "acme/ca_url";

struct acme_data {
  caf::event_based_actor* self;
  services& with;
  tls_listeners& listeners;
  config_map tried = {}; // the settings of the last attempt, until the next periodic check
  bool is_busy = false, was_wanted = false;
  uint64_t alarm = 0;
  std::string operation = {};
  std::unique_ptr<child> lego = {};

  std::string directory() const { return with.dir.path + "/acme"; }
};
using acme_ptr = std::shared_ptr<acme_data>;

void check_acme(const acme_ptr& me);

void end_renewal(const acme_ptr& me, const outcome<void>& done) {
  if (done) {
    auto settings = me->tried;
    header server_wide{.project = ""};
    propose_quietly(me->self, me->with,
                    {{},
                     {{table::counters, acme_issuer_key, settings["acme.ca_url"]}},
                     {lifecycle_event(server_wide, "server", "server", "server-certificate-updated", "/1.0",
                                      {{"domain", settings["acme.domain"]}})}});
    resolve_warning(me->with, acme_failed, "", "/1.0");
  } else {
    raise_warning(me->with, acme_failed, "", "/1.0", done.error().message);
  }
  send(me->self, me->with.find(role::operations), finish_live{std::exchange(me->operation, {}), done});
  me->is_busy = false;
  check_acme(me); // the settings may have changed meanwhile
}

void install_for_cluster(const acme_ptr& me, const key_pair& pair) {
  capnp::MallocMessageBuilder builder;
  auto request = builder.initRoot<schema::ClusterCertificatePut>();
  request.setClusterCertificate(pair.certificate);
  request.setClusterCertificateKey(pair.key);
  cluster_management{role::rest_door, me->with, internal_header()}.update_certificate(
      request, [me, back = handle_of(me->self)](const outcome<void>& done) {
        post(back, resume{[me, done] { end_renewal(me, done); }});
      });
}

void install_certificate(const acme_ptr& me) {
  auto store = [me, clustered = is_clustered(me->with.db.read())]() -> outcome<key_pair> {
    auto pair = TRY(read_lego_result(me->directory()));
    TRY(tls_identity::make(pair.certificate, pair.key, nullptr));
    if (clustered) return pair;
    TRY(store_acme_certificate(me->with.dir.path, pair));
    TRY(me->listeners.reload());
    return pair;
  };
  on_blocking_thread(me->self, me->with, store, [me](const outcome<key_pair>& pair) {
    pair&& is_clustered(me->with.db.read()) ? install_for_cluster(me, *pair) : end_renewal(me, pair.map([](auto&&) {}));
  });
}

outcome<void> start_lego(const acme_ptr& me) {
  auto command = TRY(lego_command(me->tried, me->directory()));
  auto output = std::make_shared<unique_fd>(memfd_create("lego", MFD_CLOEXEC));
  command.descriptors = {{output->get(), 1}, {output->get(), 2}};
  auto ended = [weak = std::weak_ptr{me}, back = handle_of(me->self), output](child_exit how) {
    post(back, resume{[weak, output, how] {
           auto alive = weak.lock();
           if (!alive) return;
           alive->lego.reset();
           if (how.code == 0 && how.signal == 0) return install_certificate(alive);
           end_renewal(alive, fail(fault::backend_failed, "lego has failed: " + last_complaint(*output)));
         }});
  };
  me->lego = TRY(spawn(me->with.io, command, ended));
  send_later(me->self, lego_patience, resume{[me, operation = me->operation] {
               if (me->lego && me->operation == operation) me->lego->signal(SIGKILL);
             }});
  return {};
}

void begin_renewal(const acme_ptr& me) {
  me->is_busy = true;
  begin_live live{.type = schema::Operation::Class::TASK,
                  .kind = "acme.renew",
                  .description = "Renewing the server's certificate",
                  .entity = "server/certificate",
                  .head = internal_header()};
  ask<operation_record>(me->self, me->with.find(role::operations), live, [me](const outcome<operation_record>& begun) {
    me->operation = begun ? id_of(*begun) : "";
    if (auto started = begun.and_then([&](auto&&) { return start_lego(me); }); !started) end_renewal(me, started);
  });
}

bool is_renewal_due(const acme_data& me, const config_map& settings) {
  auto records = me.with.db.read();
  if (is_clustered(records) && !me.with.cluster->now().leads()) return false;
  auto shown = is_clustered(records) ? cluster_certificate(records)
                                     : load_acme_certificate(me.with.dir.path).value_or(key_pair{}).certificate;
  return !is_current_certificate(shown, settings) ||
         records.get(table::counters, acme_issuer_key) != get(settings, "acme.ca_url");
}

void check_acme(const acme_ptr& me) {
  auto settings = acme_settings(me->with.db.read());
  bool is_wanted = wants_acme(settings);
  if (std::exchange(me->was_wanted, is_wanted) != is_wanted) // the listeners choose their certificate by acme.domain
    on_blocking_thread(
        me->self, me->with, [me] { return me->listeners.reload(); }, [](const outcome<void>&) {});
  if (!is_wanted && !std::exchange(me->tried, {}).empty()) resolve_warning(me->with, acme_failed, "", "/1.0");
  if (!is_wanted || me->is_busy || settings == me->tried) return;
  send_later(me->self, acme_check_period, resume{[me, alarm = ++me->alarm] {
               if (alarm != me->alarm) return;
               me->tried.clear();
               check_acme(me);
             }});
  if (!is_renewal_due(*me, settings)) return;
  me->tried = std::move(settings);
  begin_renewal(me);
}

} // namespace

caf::behavior acme_actor(caf::event_based_actor* self, services& with, tls_listeners& listeners) {
  auto me = std::make_shared<acme_data>(acme_data{self, with, listeners});
  send(self, self, records_changed{});
  return handlers{
      [me](const records_changed&) { check_acme(me); },
      [me](standing_changed) { check_acme(me); },
      [](const resume& back) { back.run(); },
  };
}

} // namespace troupe

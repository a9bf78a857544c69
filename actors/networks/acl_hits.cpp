#include "actors/networks/acl_hits.hpp"

#include "actors/messaging/commit.hpp"
#include "actors/records/lifecycle_event.hpp"
#include "messages/try.hpp"
#include "net/acl/acl_firewall.hpp"
#include "net/firewall/packet_log.hpp"
#include "runtime/loop.hpp"

namespace troupe {

message<schema::Event> acl_hit_event(const network_id& id, const acl_hit& hit, const packet& it, uint64_t suppressed) {
  config_map context{{"network", id.name},        {"direction", hit.direction},
                     {"action", hit.action},      {"proto", protocol_text(it.protocol)},
                     {"src", ip_text(it.source)}, {"dst", ip_text(it.destination)}};
  if (!hit.acl.empty()) context["rule"] = hit.index;
  if (it.has_ports())
    context.insert({{"src_port", std::to_string(it.source_port)}, {"dst_port", std::to_string(it.destination_port)}});
  if (it.is_icmp())
    context.insert({{"icmp_type", std::to_string(it.icmp_type)}, {"icmp_code", std::to_string(it.icmp_code)}});
  if (suppressed > 0) context["suppressed"] = std::to_string(suppressed);
  header head;
  head.project = id.project;
  if (hit.acl.empty()) return lifecycle_event(head, "network", id.name, "network-acl-hit", id.url(), context);
  return lifecycle_event(head, "network-acl", hit.acl, "network-acl-hit", "/1.0/network-acls/" + hit.acl, context);
}

// Used on the loop's thread.
struct acl_hits::reader {
  static constexpr double hits_per_second = 10, burst = 100;

  const services& with;
  network_id id;
  packet_log source;
  loop::handle_ptr handle = {};
  double allowance = burst;
  std::chrono::steady_clock::time_point last_read = std::chrono::steady_clock::now();
  uint64_t suppressed = 0;

  void read() {
    auto now = std::chrono::steady_clock::now();
    std::chrono::duration<double> passed = now - std::exchange(last_read, now);
    allowance = std::min(burst, allowance + passed.count() * hits_per_second);
    batch change;
    for (auto& [prefix, matched] : source.read()) {
      auto hit = parse_log_prefix(prefix);
      if (hit && allowance < 1) ++suppressed;
      if (!hit || allowance < 1) continue;
      --allowance;
      change.events.push_back(acl_hit_event(id, *hit, matched, std::exchange(suppressed, 0)));
    }
    if (!change.events.empty()) post(with.find(role::store), propose{change});
  }
};

outcome<uint16_t> acl_hits::open() {
  std::lock_guard held{lock_};
  if (closed_) return fail(fault::cancelled, "The network's actor has ended");
  if (reader_) return reader_->source.group();
  auto source = TRY(packet_log::open(with_.dir.id + id_.key()));
  reader_ = std::make_shared<reader>(reader{with_, id_, std::move(source)});
  with_.io.post([&io = with_.io, it = reader_] {
    it->handle = io.watch_readable(it->source.descriptor(), [raw = it.get()] { raw->read(); });
  });
  return reader_->source.group();
}

void acl_hits::close() {
  std::lock_guard held{lock_};
  closed_ = true;
  if (reader_) with_.io.post([it = std::move(reader_)] { it->handle.reset(); });
}

} // namespace troupe

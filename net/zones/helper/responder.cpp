#include "net/zones/helper/responder.hpp"

#include "runtime/base/text.hpp"

#include <ctime>

namespace troupe::dns {
namespace {

constexpr size_t message_bytes = 16 << 10; // of a transfer, before its last record
constexpr size_t udp_bytes = 512;
constexpr uint16_t fudge_seconds = 300;
enum tsig_field : uint8_t { tsig_algorithm, tsig_time, tsig_fudge, tsig_mac, tsig_field_count = 7 };

using field_ptr = std::unique_ptr<ldns_rdf, freed_by<ldns_rdf_deep_free>>;

const uint8_t* unsigned_bytes(std::string_view bytes) { return reinterpret_cast<const uint8_t*>(bytes.data()); }

std::string name_text(const ldns_rdf* name) {
  std::unique_ptr<char, freed_by<std::free>> text{ldns_rdf2str(name)};
  return text ? lower(text.get()) : "";
}

std::string wire_of(const ldns_pkt* packet) {
  uint8_t* bytes = nullptr;
  size_t size = 0;
  if (ldns_pkt2wire(&bytes, packet, &size) != LDNS_STATUS_OK) return {};
  std::unique_ptr<uint8_t, freed_by<std::free>> owned{bytes};
  return {reinterpret_cast<char*>(bytes), size};
}

packet_ptr parse_message(std::string_view bytes) {
  ldns_pkt* parsed = nullptr;
  return packet_ptr{ldns_wire2pkt(&parsed, unsigned_bytes(bytes), bytes.size()) == LDNS_STATUS_OK ? parsed : nullptr};
}

// ldns verifies the MAC, but not the time.
bool is_signed_by(ldns_pkt* query, std::string_view wire, const peer& who) {
  auto* tsig = ldns_pkt_tsig(query);
  if (!tsig || ldns_rr_rd_count(tsig) != tsig_field_count || name_text(ldns_rr_owner(tsig)) != who.key_name)
    return false;
  auto* time = ldns_rr_rdf(tsig, tsig_time);
  int64_t signed_at = 0;
  for (size_t i = 0; i < ldns_rdf_size(time); ++i) signed_at = signed_at << 8 | ldns_rdf_data(time)[i];
  if (std::abs(std::time(nullptr) - signed_at) > ldns_rdf2native_int16(ldns_rr_rdf(tsig, tsig_fudge))) return false;
  return ldns_pkt_tsig_verify(query, unsigned_bytes(wire), wire.size(), who.key_name.c_str(), who.secret.c_str(),
                              nullptr);
}

// A signed query needs a signed reply, and so a peer with that key.
const peer* find_peer(const zone& of, ldns_pkt* query, std::string_view wire, const cidr& client) {
  for (auto& one : of.peers)
    if (one.address.value_or(client) == client &&
        (one.secret.empty() ? !ldns_pkt_tsig(query) : is_signed_by(query, wire, one)))
      return &one;
  return nullptr;
}

// The messages of one reply. Each signature covers the one before it.
class reply_writer {
public:
  reply_writer(const ldns_pkt* query, const peer* to) : query_{query}, to_{to} {
    if (to && !to->secret.empty()) last_mac_.reset(ldns_rdf_clone(ldns_rr_rdf(ldns_pkt_tsig(query), tsig_mac)));
    start_message();
  }

  void add(const ldns_rr* record) {
    if (size_ > message_bytes) {
      finish_message();
      start_message();
    }
    size_ += ldns_rr_uncompressed_size(record);
    ldns_pkt_push_rr(message_.get(), LDNS_SECTION_ANSWER, ldns_rr_clone(record));
  }

  std::vector<std::string> finish(ldns_pkt_rcode code = LDNS_RCODE_NOERROR, bool truncated = false) {
    ldns_pkt_set_rcode(message_.get(), code);
    ldns_pkt_set_aa(message_.get(), code == LDNS_RCODE_NOERROR);
    ldns_pkt_set_tc(message_.get(), truncated);
    finish_message();
    return std::move(out_);
  }

private:
  void start_message() {
    message_.reset(ldns_pkt_new());
    size_ = 0;
    ldns_pkt_set_id(message_.get(), ldns_pkt_id(query_));
    ldns_pkt_set_opcode(message_.get(), ldns_pkt_get_opcode(query_));
    ldns_pkt_set_qr(message_.get(), true);
    ldns_pkt_set_aa(message_.get(), true);
    if (auto* question = ldns_rr_list_rr(ldns_pkt_question(query_), 0); question && out_.empty())
      ldns_pkt_push_rr(message_.get(), LDNS_SECTION_QUESTION, ldns_rr_clone(question));
  }

  void finish_message() {
    if (last_mac_) {
      auto algorithm = name_text(ldns_rr_rdf(ldns_pkt_tsig(query_), tsig_algorithm));
      if (ldns_pkt_tsig_sign_next(message_.get(), to_->key_name.c_str(), to_->secret.c_str(), fudge_seconds,
                                  algorithm.c_str(), last_mac_.get(), !out_.empty()) == LDNS_STATUS_OK)
        last_mac_.reset(ldns_rdf_clone(ldns_rr_rdf(ldns_pkt_tsig(message_.get()), tsig_mac)));
    }
    out_.push_back(wire_of(message_.get()));
  }

  const ldns_pkt* query_;
  const peer* to_;
  field_ptr last_mac_;
  packet_ptr message_;
  size_t size_ = 0;
  std::vector<std::string> out_;
};

} // namespace

std::vector<std::string> respond(const zone_map& zones, std::string_view query, const cidr& client, bool over_tcp) {
  auto parsed = parse_message(query);
  if (!parsed || ldns_pkt_qr(parsed.get())) return {};
  auto refuse = [&](ldns_pkt_rcode code) { return reply_writer{parsed.get(), nullptr}.finish(code); };
  if (ldns_pkt_get_opcode(parsed.get()) != LDNS_PACKET_QUERY) return refuse(LDNS_RCODE_NOTIMPL);
  if (ldns_rr_list_rr_count(ldns_pkt_question(parsed.get())) != 1) return refuse(LDNS_RCODE_FORMERR);
  auto* question = ldns_rr_list_rr(ldns_pkt_question(parsed.get()), 0);
  // A zone that the client may not have looks like one that does not exist.
  auto at = zones.find(name_text(ldns_rr_owner(question)));
  auto* to = at == zones.end() ? nullptr : find_peer(at->second, parsed.get(), query, client);
  if (!to) return refuse(LDNS_RCODE_REFUSED);

  reply_writer reply{parsed.get(), to};
  auto type = ldns_rr_get_type(question);
  bool transfers = over_tcp && (type == LDNS_RR_TYPE_AXFR || type == LDNS_RR_TYPE_IXFR);
  if (!transfers && type != LDNS_RR_TYPE_SOA && type != LDNS_RR_TYPE_IXFR) return reply.finish(LDNS_RCODE_REFUSED);
  if (transfers)
    for (auto& record : at->second.records) reply.add(record.get());
  reply.add(at->second.records.front().get());
  auto out = reply.finish();
  if (over_tcp || out.front().size() <= udp_bytes) return out;
  return reply_writer{parsed.get(), to}.finish(LDNS_RCODE_NOERROR, true);
}

std::string notify_message(const zone& about, const peer& to, uint16_t id) {
  auto* soa = about.records.front().get();
  packet_ptr message{
      ldns_pkt_query_new(ldns_rdf_clone(ldns_rr_owner(soa)), LDNS_RR_TYPE_SOA, LDNS_RR_CLASS_IN, LDNS_AA)};
  ldns_pkt_set_opcode(message.get(), LDNS_PACKET_NOTIFY);
  ldns_pkt_set_id(message.get(), id);
  ldns_pkt_push_rr(message.get(), LDNS_SECTION_ANSWER, ldns_rr_clone(soa));
  if (!to.secret.empty())
    ldns_pkt_tsig_sign(message.get(), to.key_name.c_str(), to.secret.c_str(), fudge_seconds, "hmac-sha256.", nullptr);
  return wire_of(message.get());
}

std::optional<uint16_t> acknowledged_id(std::string_view message) {
  auto* header = unsigned_bytes(message);
  if (message.size() < LDNS_HEADER_SIZE || !LDNS_QR_WIRE(header) || LDNS_OPCODE_WIRE(header) != LDNS_PACKET_NOTIFY)
    return std::nullopt;
  return LDNS_ID_WIRE(header);
}

} // namespace troupe::dns

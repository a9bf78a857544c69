#include "runtime/base/certificate.hpp"

#include "runtime/base/encoding.hpp"
#include "runtime/base/sha256.hpp"

#include <algorithm>
#include <array>
#include <ctime>
#include <memory>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

namespace troupe {
namespace {

template <auto Free>
struct freed_by {
  template <class T>
  void operator()(T* what) const {
    Free(what);
  }
};
using x509_ptr = std::unique_ptr<X509, freed_by<X509_free>>;
using bio_ptr = std::unique_ptr<BIO, freed_by<BIO_free>>;
using names_ptr = std::unique_ptr<GENERAL_NAMES, freed_by<GENERAL_NAMES_free>>;

constexpr std::string_view pem_begin = "-----BEGIN";
constexpr size_t bytes_max = 64 << 10;
constexpr int rsa_bits_min = 2048, curve_bits_min = 224;

x509_ptr read(std::string_view bytes) {
  if (bytes.find(pem_begin) != bytes.npos) {
    bio_ptr in{BIO_new_mem_buf(bytes.data(), static_cast<int>(bytes.size()))};
    return x509_ptr{PEM_read_bio_X509(in.get(), nullptr, nullptr, nullptr)};
  }
  auto* at = reinterpret_cast<const unsigned char*>(bytes.data());
  x509_ptr out{d2i_X509(nullptr, &at, static_cast<long>(bytes.size()))};
  bool all_used = at == reinterpret_cast<const unsigned char*>(bytes.data()) + bytes.size();
  return all_used ? std::move(out) : nullptr; // with a tail the same certificate would have many fingerprints
}

std::string der_of(X509* from) {
  std::string out(static_cast<size_t>(std::max(i2d_X509(from, nullptr), 0)), '\0');
  auto* at = reinterpret_cast<unsigned char*>(out.data());
  i2d_X509(from, &at);
  return out;
}

int64_t seconds_of(const ASN1_TIME* time) {
  std::tm parts{};
  return ASN1_TIME_to_tm(time, &parts) == 1 ? timegm(&parts) : 0;
}

std::string common_name_of(X509* from) {
  std::array<char, 256> text{};
  auto size = X509_NAME_get_text_by_NID(X509_get_subject_name(from), NID_commonName, text.data(), text.size());
  return size > 0 ? std::string{text.data()} : std::string{};
}

std::vector<std::string> dns_names_of(X509* from) {
  names_ptr names{static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(from, NID_subject_alt_name, nullptr, nullptr))};
  std::vector<std::string> out;
  for (int i = 0; names && i < sk_GENERAL_NAME_num(names.get()); ++i) {
    auto* one = sk_GENERAL_NAME_value(names.get(), i);
    if (one->type != GEN_DNS) continue;
    auto* text = reinterpret_cast<const char*>(ASN1_STRING_get0_data(one->d.dNSName));
    out.emplace_back(text, static_cast<size_t>(ASN1_STRING_length(one->d.dNSName)));
  }
  return out;
}

// Absent extensions (UINT32_MAX) restrict nothing.
bool is_for_clients(X509* from) {
  if (X509_get_extension_flags(from) & EXFLAG_INVALID) return false;
  auto extended = X509_get_extended_key_usage(from);
  return (X509_get_key_usage(from) & KU_DIGITAL_SIGNATURE) &&
         (extended == UINT32_MAX || (extended & (XKU_SSL_CLIENT | XKU_ANYEKU)));
}

bool is_strong(X509* from) {
  auto* key = X509_get0_pubkey(from);
  if (!key) return false;
  return EVP_PKEY_bits(key) >= (EVP_PKEY_get_base_id(key) == EVP_PKEY_RSA ? rsa_bits_min : curve_bits_min);
}

/// What `write` puts into a BIO; empty if it fails.
template <class Write>
std::string pem_of(Write write) {
  bio_ptr out{BIO_new(BIO_s_mem())};
  if (!out || write(out.get()) != 1) return {};
  char* text = nullptr;
  auto size = BIO_get_mem_data(out.get(), &text);
  return {text, static_cast<size_t>(size)};
}

bool add_extension(X509* to, int kind, const std::string& value) {
  if (value.empty()) return true;
  std::unique_ptr<X509_EXTENSION, freed_by<X509_EXTENSION_free>> made{
      X509V3_EXT_conf_nid(nullptr, nullptr, kind, value.c_str())};
  return made && X509_add_ext(to, made.get(), -1) == 1;
}

bool add_name(X509* to, const char* field, const std::string& value) {
  auto* bytes = reinterpret_cast<const unsigned char*>(value.c_str());
  return value.empty() ||
         X509_NAME_add_entry_by_txt(X509_get_subject_name(to), field, MBSTRING_UTF8, bytes, -1, -1, 0) == 1;
}

bool set_serial_number(X509* of) {
  std::unique_ptr<BIGNUM, freed_by<BN_free>> number{BN_new()};
  return number && BN_rand(number.get(), 127, BN_RAND_TOP_ANY, BN_RAND_BOTTOM_ANY) == 1 &&
         BN_to_ASN1_INTEGER(number.get(), X509_get_serialNumber(of));
}

bool fill_and_sign(X509* x, EVP_PKEY* key, const certificate_options& options) {
  return X509_set_version(x, X509_VERSION_3) == 1 && set_serial_number(x) && add_name(x, "O", options.organization) &&
         add_name(x, "CN", options.common_name.substr(0, ub_common_name)) &&
         X509_set_issuer_name(x, X509_get_subject_name(x)) == 1 &&
         X509_gmtime_adj(X509_getm_notBefore(x), options.valid_from) &&
         X509_gmtime_adj(X509_getm_notAfter(x), options.valid_until) && X509_set_pubkey(x, key) == 1 &&
         add_extension(x, NID_basic_constraints, "critical,CA:FALSE") &&
         add_extension(x, NID_key_usage, "critical," + options.key_usage) &&
         add_extension(x, NID_ext_key_usage, options.usage) &&
         add_extension(x, NID_subject_alt_name, options.alternative_names) &&
         X509_sign(x, key, EVP_get_digestbyname(options.digest)) > 0;
}

} // namespace

outcome<certificate> parse_certificate(std::string_view bytes) {
  if (bytes.size() > bytes_max) return fail(fault::invalid, "The certificate is too large");
  auto x509 = read(bytes);
  if (!x509) return fail(fault::invalid, "The certificate cannot be parsed");
  certificate out;
  out.der = der_of(x509.get());
  out.fingerprint = sha256_hex(out.der);
  out.common_name = common_name_of(x509.get());
  out.dns_names = dns_names_of(x509.get());
  out.valid_from = seconds_of(X509_get0_notBefore(x509.get()));
  out.valid_until = seconds_of(X509_get0_notAfter(x509.get()));
  out.for_clients = is_for_clients(x509.get());
  out.strong = is_strong(x509.get());
  return out;
}

outcome<certificate> decode_certificate(std::string_view text) {
  if (text.find(pem_begin) != text.npos) return parse_certificate(text);
  if (text.size() > bytes_max) return fail(fault::invalid, "The certificate is too large");
  std::string packed{text};
  std::erase_if(packed, [](unsigned char c) { return std::isspace(c); });
  auto der = from_base64(packed);
  if (!der) return fail(fault::invalid, "The certificate is not base64");
  return parse_certificate(*der);
}

std::string to_pem(const certificate& from) {
  auto x509 = read(from.der);
  return x509 ? pem_of([&](BIO* to) { return PEM_write_bio_X509(to, x509.get()); }) : "";
}

outcome<key_pair> make_self_signed(const certificate_options& options) {
  std::unique_ptr<EVP_PKEY, freed_by<EVP_PKEY_free>> key{EVP_EC_gen(options.curve)};
  x509_ptr x509{X509_new()};
  key_pair out;
  if (key && x509 && fill_and_sign(x509.get(), key.get(), options)) {
    out.certificate = pem_of([&](BIO* to) { return PEM_write_bio_X509(to, x509.get()); });
    out.key =
        pem_of([&](BIO* to) { return PEM_write_bio_PrivateKey(to, key.get(), nullptr, nullptr, 0, nullptr, nullptr); });
  }
  ERR_clear_error();
  if (out.certificate.empty() || out.key.empty())
    return fail(fault::internal, "Cannot create a certificate for " + options.common_name);
  return out;
}

outcome<void> judge_client_certificate(const certificate& shown, int64_t now) {
  if (now < shown.valid_from) return fail(fault::forbidden, "The certificate is not valid yet");
  if (now > shown.valid_until) return fail(fault::forbidden, "The certificate has expired");
  if (!shown.for_clients) return fail(fault::forbidden, "The certificate is not valid for TLS client authentication");
  if (!shown.strong) return fail(fault::forbidden, "The certificate's key is too weak");
  return {};
}

} // namespace troupe

#include "cli/base/self_signed.hpp"

#include "cli/base/arriving_file.hpp"

#include <array>
#include <memory>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/rand.h>
#include <openssl/x509v3.h>
#include <unistd.h>

namespace troupe {
namespace {

constexpr long valid_seconds = 10L * 365 * 24 * 3600;

using key_ptr = std::unique_ptr<EVP_PKEY, decltype(&EVP_PKEY_free)>;
using x509_ptr = std::unique_ptr<X509, decltype(&X509_free)>;
using bio_ptr = std::unique_ptr<BIO, decltype(&BIO_free)>;

bool extend(X509* certificate, int kind, const std::string& value) {
  std::unique_ptr<X509_EXTENSION, decltype(&X509_EXTENSION_free)> made{
      X509V3_EXT_conf_nid(nullptr, nullptr, kind, value.c_str()), X509_EXTENSION_free};
  return made && X509_add_ext(certificate, made.get(), -1) == 1;
}

bool set_serial_number(X509* certificate) {
  uint64_t number = 0;
  return RAND_bytes(reinterpret_cast<unsigned char*>(&number), sizeof number) == 1 &&
         ASN1_INTEGER_set_uint64(X509_get_serialNumber(certificate), number >> 1) == 1;
}

bool add_name(X509_NAME* to, const char* field, const std::string& value) {
  return value.empty() ||
         X509_NAME_add_entry_by_txt(to, field, MBSTRING_UTF8, reinterpret_cast<const unsigned char*>(value.c_str()), -1,
                                    -1, 0) == 1;
}

bool set_names(X509* certificate, const certificate_wish& wish) {
  auto* name = X509_get_subject_name(certificate);
  return add_name(name, "O", wish.organization) && add_name(name, "CN", wish.common_name) &&
         X509_set_issuer_name(certificate, name) == 1;
}

bool fill(X509* certificate, EVP_PKEY* key, const certificate_wish& wish) {
  return X509_set_version(certificate, X509_VERSION_3) == 1 && set_serial_number(certificate) &&
         set_names(certificate, wish) && X509_gmtime_adj(X509_getm_notBefore(certificate), 0) &&
         X509_gmtime_adj(X509_getm_notAfter(certificate), valid_seconds) && X509_set_pubkey(certificate, key) == 1 &&
         extend(certificate, NID_basic_constraints, "critical,CA:FALSE") &&
         extend(certificate, NID_key_usage, "critical,digitalSignature") &&
         extend(certificate, NID_ext_key_usage, wish.usage) &&
         (wish.alternative_names.empty() || extend(certificate, NID_subject_alt_name, wish.alternative_names)) &&
         X509_sign(certificate, key, EVP_sha256()) > 0;
}

/// What `write` puts into a BIO, as a text; empty if it fails.
template <class Write>
std::string pem_of(Write write) {
  bio_ptr out{BIO_new(BIO_s_mem()), BIO_free};
  char* text = nullptr;
  if (!out || write(out.get()) != 1) return {};
  auto size = BIO_get_mem_data(out.get(), &text);
  return {text, static_cast<size_t>(size)};
}

} // namespace

std::string host_name() {
  std::array<char, 256> name{};
  return ::gethostname(name.data(), name.size() - 1) == 0 && name[0] ? name.data() : "localhost";
}

outcome<void> make_self_signed(const std::string& folder, const std::string& name, const certificate_wish& wish) {
  key_ptr key{EVP_EC_gen("P-256"), EVP_PKEY_free};
  x509_ptr certificate{X509_new(), X509_free};
  if (!key || !certificate || !fill(certificate.get(), key.get(), wish))
    return fail(fault::internal, "The certificate could not be made");
  auto key_text =
      pem_of([&](BIO* to) { return PEM_write_bio_PrivateKey(to, key.get(), nullptr, nullptr, 0, nullptr, nullptr); });
  auto certificate_text = pem_of([&](BIO* to) { return PEM_write_bio_X509(to, certificate.get()); });
  return replace_file(folder, name + ".key", key_text, 0600).and_then([&] {
    return replace_file(folder, name + ".crt", certificate_text);
  });
}

} // namespace troupe

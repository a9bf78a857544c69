#include "cli/cluster/form/passphrase.hpp"

#include <cctype>
#include <openssl/evp.h>
#include <openssl/rand.h>

namespace troupe {
namespace {

// Crockford's base 32, which leaves out the letters that look like digits.
constexpr std::string_view alphabet = "0123456789abcdefghjkmnpqrstvwxyz";
constexpr std::string_view lookalikes = "oil", meant_digits = "011";
constexpr std::string_view separators = "- \t\r";
constexpr size_t passphrase_letters = 20, group_letters = 4;

static_assert(256 % alphabet.size() == 0, "all letters are equally likely");

std::string in_groups(const std::string& letters) {
  std::string out;
  for (size_t at = 0; at < letters.size(); at += group_letters)
    out += (at == 0 ? "" : "-") + letters.substr(at, group_letters);
  return out;
}

} // namespace

outcome<std::string> random_letters(size_t count) {
  std::string out(count, '\0');
  if (RAND_bytes(reinterpret_cast<unsigned char*>(out.data()), static_cast<int>(count)) != 1)
    return fail(fault::backend_failed, "Cannot get random numbers from the kernel");
  for (auto& each : out) each = alphabet[static_cast<unsigned char>(each) % alphabet.size()];
  return out;
}

outcome<std::string> make_passphrase() { return random_letters(passphrase_letters).map(in_groups); }

std::string read_passphrase(std::string_view typed) {
  std::string letters;
  for (unsigned char each : typed) {
    auto letter = static_cast<char>(std::tolower(each));
    if (auto at = lookalikes.find(letter); at != lookalikes.npos) letter = meant_digits[at];
    if (separators.find(letter) == separators.npos) letters += letter;
  }
  bool fits = letters.size() == passphrase_letters && letters.find_first_not_of(alphabet) == letters.npos;
  return fits ? in_groups(letters) : std::string{};
}

outcome<std::string> key_of_passphrase(const std::string& chosen) {
  if (auto generated = read_passphrase(chosen); !generated.empty()) return generated;
  constexpr uint64_t cost = 1 << 15, block_size = 8, memory_max = 64 << 20;
  constexpr unsigned char salt[] = "troupe-cloud";
  unsigned char key[32];
  if (EVP_PBE_scrypt(chosen.data(), chosen.size(), salt, sizeof salt, cost, block_size, 1, memory_max, key,
                     sizeof key) != 1)
    return fail(fault::unsupported,
                "OpenSSL has no scrypt, as in FIPS mode: use the generated passphrase instead of your own");
  return std::string{std::begin(key), std::end(key)};
}

} // namespace troupe

#include "backends/host/device_claims.hpp"

#include "backends/host/replace_file.hpp"
#include "messages/json_text.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"

#include <filesystem>
#include <nlohmann/json.hpp>
#include <sys/file.h>

namespace troupe {

NLOHMANN_DEFINE_TYPE_NON_INTRUSIVE(device_claim, kind, name, before, instance, device, request)

namespace {

constexpr const char* claims_ending = ".json"; // of each instance's file

std::string claims_file(const std::string& directory, const std::string& instance) {
  return directory + '/' + instance + claims_ending;
}

outcome<std::vector<device_claim>> read_claims(const std::string& path) {
  auto text = TRY(read_whole_file(path));
  try {
    return parse_json(text).get<std::vector<device_claim>>();
  } catch (const nlohmann::json::exception&) {
    return fail(fault::corrupt, "The list of passed-through devices is damaged: " + path);
  }
}

} // namespace

outcome<device_claims> device_claims::open(const std::string& directory) {
  device_claims out;
  out.directory_ = directory;
  out.lock_ = TRY(open_own_folder(directory));
  while (::flock(out.lock_.get(), LOCK_EX) != 0)
    if (errno != EINTR) return fail_errno(errno, "Cannot lock " + directory);
  for (auto& instance : instances(directory))
    for (auto& claim : TRY(read_claims(claims_file(directory, instance)))) out.all_.push_back(std::move(claim));
  return out;
}

bool device_claims::has_any(const std::string& instance, const std::string& directory) {
  return ::access(claims_file(directory, instance).c_str(), F_OK) == 0;
}

std::vector<std::string> device_claims::instances(const std::string& directory) {
  std::vector<std::string> out;
  std::error_code none;
  for (auto& entry : std::filesystem::directory_iterator{directory, none})
    if (entry.path().extension() == claims_ending) out.push_back(entry.path().stem().string());
  return out;
}

const device_claim* device_claims::find(std::string_view kind, std::string_view name) const {
  for (auto& claim : all_)
    if (claim.kind == kind && claim.name == name) return &claim;
  return nullptr;
}

outcome<void> device_claims::add(const std::vector<device_claim>& claims) {
  all_.insert(all_.end(), claims.begin(), claims.end());
  return claims.empty() ? outcome<void>{} : store(claims.front().instance);
}

outcome<void> device_claims::remove(const device_claim& claim) {
  auto [kind, name, instance] = std::tuple{claim.kind, claim.name, claim.instance}; // it may be one of `all_`
  std::erase_if(all_, [key = std::tie(kind, name)](auto& each) { return std::tie(each.kind, each.name) == key; });
  return store(instance);
}

outcome<void> device_claims::store(const std::string& instance) const {
  auto own = nlohmann::json::array();
  for (auto& claim : all_)
    if (claim.instance == instance) own.push_back(claim);
  auto path = claims_file(directory_, instance);
  if (!own.empty()) return replace_file(path, dump_json(own, {.on_bad_utf8 = bad_utf8::replace}));
  return ::unlink(path.c_str()) == 0 || errno == ENOENT ? outcome<void>{} : fail_errno(errno, "Cannot delete " + path);
}

} // namespace troupe

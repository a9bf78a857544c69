#include "gateway/rest/image_seal.hpp"

#include "gateway/oidc/login_cookie.hpp"
#include "messages/rights.hpp"
#include "messages/time.hpp"

#include <cstdlib>
#include <map>
#include <mutex>

namespace troupe {
namespace {

const login_cookie& seals() {
  static const login_cookie of_this_process;
  return of_this_process;
}

// No project's name has a slash.
std::string purpose_of(std::string_view project, std::string_view fingerprint) {
  return "image " + std::string{project} + '/' + std::string{fingerprint};
}

constexpr int64_t push_seconds = int64_t{24} * 3600;

/// The valid secrets that have been used. An entry stays until its secret has expired.
class used_secrets {
public:
  bool is_spent(std::string_view secret) {
    std::lock_guard guard{lock_};
    auto at = uses_.find(secret);
    return at != uses_.end() && at->second.is_spent;
  }

  bool use(std::string_view secret, bool spends) {
    constexpr int64_t reading_ns = 5 * second_ns;
    const auto now = now_ns();
    std::lock_guard guard{lock_};
    std::erase_if(uses_, [&](const auto& one) { return now - one.second.first_at > push_seconds * second_ns; });
    auto& it = uses_.try_emplace(std::string{secret}, secret_use{now}).first->second;
    if (it.is_spent) return false;
    it.is_spent = spends;
    return spends || now - it.first_at < reading_ns;
  }

private:
  struct secret_use {
    int64_t first_at;
    bool is_spent = false;
  };
  std::mutex lock_;
  std::map<std::string, secret_use, std::less<>> uses_;
};

used_secrets& secrets_in_use() {
  static used_secrets of_this_process;
  return of_this_process;
}

std::string push_purpose(std::string_view project, std::string_view operation) {
  return "push " + std::string{project} + '/' + std::string{operation};
}

std::string project_of(const http_request& request) {
  auto given = request.parameter("project");
  return given.empty() ? "default" : std::string{given};
}

bool is_fresh(std::string_view value) {
  auto made = std::strtoll(std::string{value.substr(0, value.find('.'))}.c_str(), nullptr, 10);
  return seals().is_ours(value, made) && now_seconds() < made + push_seconds;
}

// POST /1.0/images and GET /1.0/operations/ID/wait
std::string_view shown_secret(const http_request& request) {
  auto& path = request.segments;
  if (request.method == "POST" && path.size() == 2 && path[1] == "images") return request.header("X-LXD-secret");
  if (request.method == "GET" && path.size() == 4 && path[1] == "operations" && path[3] == "wait")
    return request.parameter("secret");
  return {};
}

} // namespace

std::string make_push_secret(std::string_view project, std::string_view operation) {
  auto value = seals().make(now_seconds());
  return std::string{operation} + '.' + value + '.' + seals().derive(value, push_purpose(project, operation));
}

std::string pushed_by(const http_request& request) {
  auto secret = shown_secret(request);
  auto first = secret.find('.'), last = secret.rfind('.');
  if (first == secret.npos || first == last) return {};
  auto operation = secret.substr(0, first), value = secret.substr(first + 1, last - first - 1);
  bool ours = same_secret(secret.substr(last + 1), seals().derive(value, push_purpose(project_of(request), operation)));
  return ours && is_fresh(value) ? std::string{operation} : std::string{};
}

bool spend_push_secret(std::string_view secret) { return secrets_in_use().use(secret, true); }

void welcome_pusher(principal& who, const http_request& request) {
  if (who.level != trust::none) return;
  auto token = pushed_by(request);
  if (token.empty() || (request.method == "POST" && secrets_in_use().is_spent(shown_secret(request)))) return;
  who.level = trust::granted;
  who.username = "image token " + token; // whose operations are his
  who.given =
      std::make_shared<rights>(std::vector<permission>{{the_project(project_of(request)), "can_create_images"}});
}

std::string make_image_secret(std::string_view project, std::string_view fingerprint) {
  auto value = seals().make(now_seconds());
  return value + '.' + seals().derive(value, purpose_of(project, fingerprint)) + '~' + std::string{project};
}

std::optional<std::string> project_of_secret(std::string_view secret, std::string_view fingerprint) {
  auto tilde = secret.find('~');
  auto dot = secret.rfind('.', tilde);
  if (tilde == secret.npos || dot == secret.npos) return std::nullopt;
  auto value = secret.substr(0, dot), seal = secret.substr(dot + 1, tilde - dot - 1),
       project = secret.substr(tilde + 1);
  if (!same_secret(seal, seals().derive(value, purpose_of(project, fingerprint))) ||
      !seals().is_ours(value, now_seconds()) || secrets_in_use().is_spent(secret))
    return std::nullopt;
  return std::string{project};
}

bool opens_image(std::string_view secret, std::string_view project, std::string_view fingerprint) {
  return project_of_secret(secret, fingerprint) == project;
}

bool use_image_secret(std::string_view secret, std::string_view project, std::string_view fingerprint,
                      image_access wanted) {
  return opens_image(secret, project, fingerprint) && secrets_in_use().use(secret, wanted == image_access::download);
}

} // namespace troupe

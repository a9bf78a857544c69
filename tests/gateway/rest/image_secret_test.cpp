#include "gateway/rest/image_seal.hpp"
#include "tests/support/catch.hpp"

using namespace troupe;

TEST_CASE("an image's secret opens that image of that project, and nothing else") {
  auto secret = make_image_secret("default", "abc");
  CHECK(opens_image(secret, "default", "abc"));
  CHECK_FALSE(opens_image(secret, "default", "abd"));
  CHECK_FALSE(opens_image(secret, "other", "abc"));
  CHECK(make_image_secret("default", "abc") != secret);
  for (const std::string& bad : {std::string{}, std::string{"."}, secret.substr(1), secret.substr(0, secret.size() - 1),
                                 secret + "a", std::string{"1.2.3"}, secret.substr(0, secret.rfind('.'))})
    CHECK_FALSE(opens_image(bad, "default", "abc"));
}

TEST_CASE("an image's secret names its project, and the name cannot be changed") {
  for (const std::string& project : {std::string{"shop"}, std::string{"a.b~c"}}) {
    auto secret = make_image_secret(project, "abc");
    CHECK(project_of_secret(secret, "abc") == project);
    CHECK_FALSE(project_of_secret(secret, "abd"));
    CHECK_FALSE(opens_image(secret, "default", "abc"));
    CHECK_FALSE(project_of_secret(secret.substr(0, secret.find('~')) + "~default", "abc"));
  }
}

#include "cli/base/child.hpp"
#include "cli/base/fields.hpp"
#include "cli/base/interrupt.hpp"
#include "cli/base/progress.hpp"
#include "cli/doctor/doctor.hpp"
#include "cli/http/server.hpp"
#include "cli/image/recipe.hpp"
#include "messages/try.hpp"
#include "runtime/base/io.hpp"
#include "runtime/base/uefi_firmware.hpp"

#include <filesystem>
#include <random>

namespace troupe {

using nlohmann::json;

namespace {

// The BusyBox VM has only /boot on its disk.
constexpr const char* write_marker = "mkdir -p /boot && echo $0 >/boot/marker && sync";
constexpr const char* await_address =
    "for i in $(seq 120); do ip addr | grep -q 'scope global' && exit; sleep 1; done; "
    "echo 'The guest got no address; run: troupe network doctor' >&2; exit 1";

// The root disk and the first NIC on a managed network or a bridge. No other device of the host is touched.
json devices_for_test(const json& profile) {
  auto out = json::object();
  for (const auto& device : profile.value("devices", json::object())) {
    if (text_of(device, "type") == "disk" && text_of(device, "path") == "/") out["root"] = device;
    if (text_of(device, "type") != "nic" || out.contains("eth0")) continue;
    if (device.contains("network") || text_of(device, "nictype") == "bridged")
      for (const char* key : {"type", "network", "nictype", "parent", "vlan"})
        if (device.contains(key)) out["eth0"][key] = device[key];
  }
  return out;
}

class self_test {
public:
  self_test(diagnosis& found, const invocation& call, const interrupt& stop)
      : found_{found}, call_{call}, stop_{stop}, server_{call.dir} {}

  void run() {
    if (auto created = create_project(); !created) return found_.add("error", "project", created.error().message);
    try_type("container", call_.text("--image"));
    try_type("vm", call_.text("--vm-image"));
    if (auto removed = remove_project(); !removed)
      found_.add("error", "cleanup", removed.error().message, {"troupe project delete --force " + project_});
  }

private:
  std::string url(const std::string& path) const { return path.substr(0, path.find('?')) + "?project=" + project_; }

  outcome<std::string> troupe(std::vector<std::string> words, const std::string& project = {}) {
    auto command = "troupe " + words[0] + ' ' + words[1];
    shown_.step(command);
    words.insert(words.begin(), {std::filesystem::read_symlink("/proc/self/exe"), "--dir", call_.dir, "--project",
                                 project.empty() ? project_ : project, "--quiet"});
    auto ran = TRY(run_child({.arguments = words}, stop_));
    if (ran.exit_code == 0) return std::string{trimmed(ran.output, "\n")};
    return fail(fault::backend_failed, command + ": " + joined(split_nonempty(ran.last_errors, '\n'), " "));
  }

  outcome<void> create_project() {
    environment_ = TRY(server_.get("/1.0")).value("environment", json::object());
    devices_ = devices_for_test(TRY(server_.get("/1.0/profiles/default")));
    if (!devices_.contains("root"))
      return fail(fault::wrong_state, "The default profile has no root disk; run: troupe init");
    json features{{"features.images", "true"}, {"features.profiles", "true"}};
    return server_
        .change("POST", "/1.0/projects",
                {{"name", project_}, {"description", "Temporary, of troupe doctor --self-test"}, {"config", features}})
        .map([](auto&&) {});
  }

  outcome<void> remove_project() {
    auto operations = TRY(server_.get(url("/1.0/operations")));
    for (const auto& running : operations.value("running", json::array()))
      std::ignore = server_.get(url(running.get<std::string>() + "/wait") + "&timeout=120"); // left by a signal
    auto instances = TRY(server_.get(url("/1.0/instances")));
    for (const auto& instance : instances) // not into the trash
      TRY(server_.change("DELETE", url(instance) + "&force=true", nullptr));
    return server_.change("DELETE", "/1.0/projects/" + project_ + "?force=true", nullptr).map([](auto&&) {});
  }

  // Returns what `troupe launch` calls it.
  outcome<std::string> provide_image(const std::string& type, std::string image) {
    bool is_debian = read_whole_file("/etc/os-release").value_or("").find("\nID=debian\n") != std::string::npos;
    if (image.empty() && type == "vm" && (!is_debian || machine_architecture() != "x86_64")) image = "ubuntu:24.04";
    if (image.find(':') != std::string::npos && !image.starts_with("local:")) return image;
    if (!image.empty())
      TRY(troupe({"image", "copy", image, "local:", "--alias", type, "--target-project", project_}, "default"));
    else if (type == "vm")
      TRY(troupe({"image", "build", "busybox", "--vm", "--alias", type}));
    else
      TRY(troupe({"image", "build", "busybox", "--alias", type}));
    return type;
  }

  outcome<void> launch(const std::string& type, const std::string& image, const std::string& name) {
    TRY(server_.change("PUT", url("/1.0/profiles/default"), {{"devices", devices_}}));
    std::vector<std::string> words{"launch", image, name};
    if (type == "vm") words.emplace_back("--vm");
    if (type == "vm" && !find_uefi_firmware(machine_architecture(), true))
      words.emplace_back("--config=security.secureboot=false");
    if (environment_.value("server_clustered", false))
      words.push_back("--target=" + text_of(environment_, "server_name"));
    return troupe(words).map([](auto&&) {});
  }

  outcome<std::string> in_guest(const std::string& name, const char* script, const std::string& argument = "sh") {
    TRY(troupe({"wait", name, "agent", "--timeout", "900"}));
    return troupe({"exec", name, "--", "sh", "-c", script, argument});
  }

  outcome<void> exercise(const std::string& name) {
    if (devices_.contains("eth0")) TRY(in_guest(name, await_address));
    TRY(in_guest(name, write_marker, project_));
    TRY(troupe({"snapshot", name, "before"}));
    TRY(in_guest(name, write_marker, "changed"));
    TRY(troupe({"stop", name, "--force"}));
    TRY(troupe({"restore", name, "before"}));
    TRY(troupe({"start", name}));
    if (auto read = TRY(in_guest(name, "cat /boot/marker")); read != project_)
      return fail(fault::backend_failed,
                  "After the restore, a file has \"" + read + "\" instead of \"" + project_ + '"');
    return {};
  }

  void try_type(const std::string& type, const std::string& chosen) {
    if (chosen == "none") return found_.add("note", type, "not tested");
    if (type == "vm" && text_of(environment_, "driver").find("qemu") == std::string::npos)
      return found_.add("error", type, "cannot be tested, because the daemon has not found QEMU",
                        {"troupe doctor --self-test --vm-image none"});
    auto image = provide_image(type, chosen);
    if (!image)
      return found_.add(
          "error", type, image.error().message,
          {std::string{"troupe doctor --self-test "} + (type == "vm" ? "--vm-image" : "--image") + " ubuntu:24.04"});
    auto name = project_ + '-' + type; // unique in the network's DNS
    auto done = launch(type, *image, name).and_then([&] { return exercise(name); });
    if (!done) return found_.add("error", type, done.error().message);
    found_.add("ok", type,
               std::string{"launched, "} + (devices_.contains("eth0") ? "got an address" : "without a network") +
                   ", ran commands, and has its data after a snapshot and a restore");
  }

  diagnosis& found_;
  const invocation& call_;
  const interrupt& stop_;
  server server_; // which no signal interrupts, so that it can clean up
  progress shown_{"Self-test"};
  std::string project_ = "self-test-" + std::to_string(std::random_device{}());
  json environment_, devices_;
};

} // namespace

void run_self_test(diagnosis& found, const invocation& call, const interrupt& stop) {
  found.subject = "self-test";
  self_test{found, call, stop}.run();
}

} // namespace troupe

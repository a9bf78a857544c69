#include "cli/compose/command_words.hpp"
#include "cli/compose/conversion.hpp"
#include "messages/config_key.hpp"
#include "runtime/base/shell_words.hpp"
#include "runtime/base/text.hpp"

namespace troupe::compose {
namespace {

/// Only by the names of variables, because a secret key is hidden for all instances of the project.
bool has_secret_variable(const std::string& text, const variables& known) {
  return std::ranges::any_of(known.used, [&](const std::string& name) {
    auto is_in_name = [&](std::string_view word) { return lower(name).find(word) != name.npos; };
    const auto& value = known.values.at(name);
    return !value.empty() && text.find(value) != text.npos &&
           std::ranges::any_of(split("pass _pw secret token key auth", ' '), is_in_name);
  });
}

void set_words(service_draft& service, const std::string& key, const std::vector<std::string>& words,
               const std::string& written) {
  service.set(key, words.empty() ? "''" : shell_joined(words),
              has_secret_variable(written, service.stack.source.known));
}

void convert_command(service_draft& service, const std::string& key) {
  auto given = service.keys[key];
  if (!given.is_set()) return;
  if (given.peek().is_array()) {
    auto words = given.texts();
    return set_words(service, "oci." + key, words, joined(words, " "));
  }
  auto line = given.text();
  auto command = split_command(line);
  if (!command) return given.invalid("a quote is not closed");
  if (command->is_cut) given.warn("it ends at its first unquoted ; & | < or >, because no shell runs it; use sh -c");
  set_words(service, "oci." + key, command->words, line);
}

std::vector<std::string> shell_call(std::vector<std::string> words) {
  words.insert(words.begin(), {"/bin/sh", "-c"});
  return words;
}

/// Returns whether the service has a test of its own.
bool convert_health_test(service_draft& service, const section& test) {
  auto words = test.peek().is_string() ? std::vector<std::string>{"CMD-SHELL", test.text()} : test.texts();
  if (words.empty()) return false;
  auto form = words.front();
  words.erase(words.begin());
  auto line = joined(words, " ");
  if (form == "NONE")
    service.set("oci.healthcheck", "false");
  else if (form == "CMD" && !words.empty())
    set_words(service, "health.exec", words, line);
  else if (form == "CMD-SHELL" && !words.empty()) // further words are only the shell's $0, $1 and so on
    words.size() == 1 ? service.set("health.command", line, has_secret_variable(line, service.stack.source.known))
                      : set_words(service, "health.exec", shell_call(words), line);
  else
    test.invalid("it must be NONE, or CMD or CMD-SHELL with a command");
  return form != "NONE";
}

void convert_health(service_draft& service) {
  struct health_number {
    std::string key;
    int64_t fallback, most; // Compose's default, and Troupe's limit
  };
  static const health_number numbers[] = {
      {"interval", 30, 86400}, {"timeout", 30, 60}, {"retries", 3, 1000}, {"start_period", 0, 86400}};
  auto check = service.keys["healthcheck"];
  if (check["disable"].flag()) {
    service.set("oci.healthcheck", "false");
    return check.discard();
  }
  bool has_test = convert_health_test(service, check["test"]);
  for (const auto& [key, fallback, most] : numbers) {
    auto value = (key == "retries" ? check[key].number() : check[key].seconds()).value_or(0);
    if (value > most) check[key].warn("it is lowered to the limit of " + std::to_string(most));
    if (value > 0 || has_test)
      service.set("health." + key, std::to_string(value > 0 ? std::min(value, most) : fallback));
  }
}

void convert_restart(service_draft& service) {
  auto given = service.keys["restart"];
  auto policy = given.text("no");
  std::string retries;
  if (policy.starts_with("on-failure:")) {
    retries = policy.substr(policy.find(':') + 1);
    policy = "on-failure";
  }
  if (auto deployed = service.keys["deploy"]["restart_policy"]; deployed.is_set()) {
    given = deployed["condition"];
    policy = given.text("any");
    retries = deployed["max_attempts"].text();
  }
  if (!has_word("no none false always any unless-stopped on-failure", policy))
    return given.invalid('"' + policy + "\" is not no, always, unless-stopped or on-failure");
  if (policy != "unless-stopped") service.set("boot.autostart", has_word("always any", policy) ? "true" : "false");
  if (has_word("no none false", policy)) return;
  service.set("boot.autorestart", "true");
  service.set("boot.autorestart.condition", policy == "on-failure" ? "failure" : "any");
  if (retries != "0") service.set("boot.autorestart.retries", retries);
}

// The container's root has all other capabilities, for its own namespaces.
void check_capabilities(const section& added) {
  for (const auto& one : added.items()) {
    auto name = upper(one.text());
    if (name.starts_with("CAP_")) name.erase(0, name.find('_') + 1);
    if (has_word("ALL SYS_RAWIO SYS_TIME SYSLOG MAC_ADMIN AUDIT_CONTROL BPF PERFMON", name))
      one.refuse(name + " acts on the host, which an unprivileged container cannot");
    else if (name == "SYS_MODULE") // images of VPNs list it in case the host lacks their module
      one.warn("the container cannot load kernel modules; load those that it needs on the host");
    else if (has_word("SYS_ADMIN SYS_NICE SYS_RESOURCE IPC_LOCK MKNOD", name))
      one.warn(name + " applies only within the container's user namespace and limits");
  }
}

} // namespace

void convert_process(service_draft& service) {
  const auto& keys = service.keys;
  convert_command(service, "entrypoint");
  convert_command(service, "command");
  service.set("oci.cwd", keys["working_dir"].text());
  service.set("oci.user", std::string{trimmed(keys["user"].text(), ":")});
  service.set("oci.groups", joined(keys["group_add"].texts(), ","));
  service.set("oci.stop_signal", keys["stop_signal"].text());
  if (auto seconds = keys["stop_grace_period"].seconds()) service.set("oci.stop_timeout", std::to_string(*seconds));
  bool has_terminal = keys["tty"].flag(); // a shell on a terminal waits for input, also without stdin_open
  if (!keys["stdin_open"].flag() && !has_terminal) service.set("oci.stdin", "false");
  if (keys["init"].flag()) service.set("oci.init", "true");
  convert_health(service);
  convert_restart(service);
  check_capabilities(keys["cap_add"]);
}

} // namespace troupe::compose

// bus_controller TARGET MODE [NAME KEY]: uses libtroupe's controller, workers and idempotency keys, and prints what
// happens.
#include "tests/e2e/bus_target.hpp"

#include <troupe/controller.hpp>
#include <troupe/event_types.hpp>

#include <iostream>
#include <set>

using namespace troupe;

namespace {

void fail_at_first(const std::string& name) {
  static std::set<std::string> seen;
  if (name.find("flaky") != std::string::npos && seen.insert(name).second) throw std::runtime_error{"not yet"};
}

void control(bus_client& client) {
  controller it;
  it.reconcile = [&](const std::string& url) {
    fail_at_first(url);
    const auto* found = it.cache.find(url);
    std::cout << url << ' ' << (found == nullptr ? "deleted" : found->object.value("description", "")) << std::endl;
  };
  client.run({.subjects = {"*.profile.>"}, .all_projects = true}, it);
}

void work(bus_client& client, const std::string& name) {
  client.work({.subjects = {"default.profile.*.renamed"}, .durable = name}, [](schema::Event::Reader event) {
    fail_at_first(event.getEntity());
    std::cout << event_as<events::profile_renamed>(event).value().old_name().value() << std::endl;
    return true;
  });
}

void change_once(bus_client& client, bool creates, const std::string& name, const std::string& key) {
  auto bind = client.project().bindRequest();
  bind.setKey(key);
  auto instances = bind.send().getHandle().instancesRequest().send().getInstances();
  auto create = instances.createRequest();
  create.setName(name);
  create.initSource().setType("none");
  auto get = instances.getRequest();
  get.setName(name);
  auto operation =
      creates ? create.send().getOperation() : get.send().getInstance().deleteRequest().send().getOperation();
  auto ended = operation.waitRequest().send().wait(client.scope());
  std::cout << name_of(ended.getState()) << ' ' << ended.getId().cStr() << '\n';
}

// Reads the backup from standard input. Without a key it is a dry run.
void import_once(bus_client& client, const std::string& name, const std::string& key) {
  auto bind = client.project().bindRequest();
  key.empty() ? bind.setDryRun(true) : bind.setKey(key);
  auto request = bind.send().getHandle().instancesRequest().send().getInstances().importRequest();
  request.setName(name);
  auto upload = request.send();
  send_all(0, upload.getBackup()).wait(client.scope());
  auto operation = upload.getUpload().finishRequest().send().getOperation();
  if (key.empty())
    std::cout << operation.planRequest().send().wait(client.scope()).getConsequences()[0].getUrl().cStr();
  else
    std::cout << operation.waitRequest().send().wait(client.scope()).getId().cStr();
}

} // namespace

int main(int argc, char** argv) try {
  std::vector<std::string> words{argv + 1, argv + argc};
  auto client = connect_to(words.at(0));
  if (words.at(1) == "control")
    control(*client);
  else if (words[1] == "work")
    work(*client, words.at(2));
  else if (words[1] == "import")
    import_once(*client, words.at(2), words.at(3));
  else
    change_once(*client, words[1] == "create", words.at(2), words.at(3));
} catch (const kj::Exception& why) {
  std::cout << error_of(why).message << '\n';
} catch (const std::exception& why) {
  std::cout << why.what() << '\n';
}

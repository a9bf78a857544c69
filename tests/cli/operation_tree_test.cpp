#include "cli/operations/operation_tree.hpp"
#include "cli/tasks/operation_text.hpp"
#include "tests/support/catch.hpp"

#include <nlohmann/json.hpp>

using namespace troupe;

TEST_CASE("the progress of a job is its sentence, or else the title of its step") {
  auto job = nlohmann::json::parse(R"({"steps": [{"state": "running", "kind": "disks", "title": "Erase the disks"}]})");
  CHECK(progress_text(job) == "Erase the disks");
  job["metadata"]["cloud_progress"] = "Ceph still needs the data";
  CHECK(progress_text(job) == "Ceph still needs the data");
}

TEST_CASE("the tree of an operation has a bar for each running descendant") {
  auto all = nlohmann::json::parse(R"({
    "job": {"description": "Running backup job", "entity": "backup-job/nightly", "running_children": ["hidden", "store"],
            "steps": [{"state": "done", "title": "Open"}, {"state": "running", "title": "Store"}],
            "progress": {"unit": "backups", "done": 1, "total": 4, "bytes": 3072, "rate": 1024, "seconds_left": 180}},
    "store": {"description": "Backing up", "entity": "instance/default/c1", "running_children": ["send"],
              "progress": {"unit": "bytes", "done": 1024, "total": 2048, "bytes": 1024}},
    "send": {"description": "Sending"}})");
  auto read = [&](const std::string& url) -> outcome<nlohmann::json> {
    if (!all.contains(url)) return fail(fault::not_found, "Operation not found");
    return all[url];
  };
  CHECK(operation_tree(all["job"], read) ==
        std::vector<std::string>{"[##--------] 1/4 backups, 3.0 KiB, 1.0 KiB/s, 3 min left  nightly: Store",
                                 "  [#####-----] 1.0 KiB of 2.0 KiB  c1: Backing up", "    Sending"});
}

#include "tests/backends/qemu_fixture.hpp"
#include "tests/support/catch.hpp"

#include "backends/instance/qemu/launch.hpp"
#include "backends/instance/qemu/machine_arguments.hpp"
#include "backends/instance/qemu/machine_devices.hpp"
#include "backends/instance/qemu/machine_layout.hpp"
#include "backends/instance/qemu/qemu_host.hpp"

#include <fcntl.h>
#include <nlohmann/json.hpp>
#include <sys/xattr.h>

using namespace troupe;
using namespace troupe::qemu;
using troupe::test::qemu_world;

namespace {

using words = std::vector<std::string>;

machine_host host(const qemu_world& world, bool kvm = false) {
  return {kvm, 8ULL << 30, {0, 1, 2, 3}, world.place / "firmware", 5};
}

machine_ends ends() { return {unique_fd{::open("/dev/null", O_RDWR)}, unique_fd{::open("/dev/null", O_RDWR)}}; }

outcome<machine_command> command_of(const qemu_world& world, const boot_plan& plan, bool kvm = false) {
  return make_command(plan, host(world, kvm), ends());
}

std::string value_of(const words& all, const std::string& option) {
  auto at = std::find(all.begin(), all.end(), option);
  return at == all.end() ? "" : *(at + 1);
}

std::string boot_memory(const words& all) {
  auto option = value_of(all, "-m");
  return option.substr(0, option.find(','));
}

/// "driver,name=value,..." with values as they were; a comma within one is doubled.
json device_of(const std::string& text) {
  json out;
  std::string part;
  for (size_t at = 0; at <= text.size(); ++at) {
    if (text[at] == ',' && text[at + 1] == ',')
      ++at;
    else if (at == text.size() || text[at] == ',') {
      auto equals = part.find('=');
      auto value = part.substr(equals + 1);
      bool is_plain = value == "on" || value == "off";
      bool is_number = !value.empty() && value.size() < 9 && value.find_first_not_of("0123456789") == value.npos;
      if (equals == part.npos)
        out["driver"] = part;
      else
        out[part.substr(0, equals)] = is_plain ? json(value == "on") : is_number ? json(std::stoi(value)) : json(value);
      part.clear();
      continue;
    }
    part += text[at];
  }
  return out;
}

/// The devices with a member of that value.
std::vector<json> devices_with(const words& all, const std::string& member, const std::string& value,
                               const std::string& option = "-device") {
  std::vector<json> out;
  for (size_t i = 0; i + 1 < all.size(); ++i) {
    if (all[i] != option) continue;
    auto each = option == "-device" ? device_of(all[i + 1]) : json::parse(all[i + 1]);
    if (each.contains(member) && each[member] == value) out.push_back(each);
  }
  return out;
}

nic_plan tap_nic(const std::string& device) {
  nic_plan nic;
  nic.device = device;
  nic.hwaddr = "00:16:3e:00:00:01";
  nic.queues = {std::make_shared<unique_fd>(::open("/dev/null", O_RDWR))};
  return nic;
}

std::string text_in(const std::string& path) {
  std::ifstream in{path};
  return {std::istreambuf_iterator<char>{in}, {}};
}

} // namespace

TEST_CASE("the configuration decides the machine", "[qemu]") {
  qemu_world world{"table"};
  struct row {
    config_map config;
    bool kvm;
    const char *accel, *cpus, *memory;
    bool smm;
  };
  const row rows[] = {
      {{}, false, "tcg,thread=single", "cpus=1,", "size=1024M", true},
      {{}, true, "kvm", "cpus=1,", "size=1024M", true},
      {{{"limits.cpu", "2"}}, false, "tcg,thread=single", "cpus=2,", "size=1024M", true},
      {{{"limits.cpu", "2"}, {"security.secureboot", "false"}},
       false,
       "tcg,thread=multi",
       "cpus=2,",
       "size=1024M",
       false},
      {{{"limits.cpu", "1-3"}, {"limits.memory", "25%"}}, true, "kvm", "cpus=3,", "size=2047M", true},
      {{{"limits.memory", "512MB"}}, true, "kvm", "cpus=1,", "size=488M", true},
  };
  for (const auto& each : rows) {
    auto plan = world.plan();
    plan.config = each.config;
    auto made = command_of(world, plan, each.kvm);
    INFO((made ? "" : made.error().message));
    REQUIRE(made);
    CHECK(made->words[0] == "qemu-system-x86_64");
    CHECK(value_of(made->words, "-accel") == each.accel);
    CHECK(devices_with(made->words, "id", "channels").at(0).contains("ioeventfd") == !each.kvm);
    CHECK(value_of(made->words, "-cpu") == (each.kvm ? "host" : "max"));
    CHECK(value_of(made->words, "-smp").starts_with(each.cpus));
    CHECK(boot_memory(made->words) == each.memory);
    CHECK((value_of(made->words, "-machine").find("smm=on") != std::string::npos) == each.smm);
    CHECK(value_of(made->words, "-uuid") == plan.uuid);
    CHECK(value_of(made->words, "-sandbox").starts_with("on,"));
    CHECK(value_of(made->words, "-vnc") == "none");
  }
}

TEST_CASE("values that no machine can have are refused", "[qemu]") {
  qemu_world world{"values"};
  struct row {
    const char *key, *value;
    fault code;
  };
  const row rows[] = {
      {"limits.cpu", "0", fault::invalid},       {"limits.cpu", "9-10", fault::invalid},
      {"limits.cpu", "many", fault::invalid},    {"limits.memory", "1MiB", fault::invalid},
      {"limits.memory", "much", fault::invalid}, {"limits.memory", "-5", fault::invalid},
      {"raw.qemu", "-name 'x", fault::invalid},  {"raw.qemu.conf", "[device \"x\"]", fault::invalid},
  };
  for (const auto& each : rows) {
    auto plan = world.plan();
    plan.config[each.key] = each.value;
    auto made = command_of(world, plan);
    INFO(each.key << "=" << each.value);
    REQUIRE_FALSE(made);
    CHECK(made.error().code == each.code);
  }
  auto plan = world.plan();
  plan.config = {{"security.csm", "true"}}; // no BIOS checks signatures
  CHECK(command_of(world, plan).error().code == fault::invalid);
  plan = world.plan();
  plan.nodes.push_back({"fuse", "/dev/fuse", 'c', 10, 229});
  CHECK(command_of(world, plan).error().code == fault::unsupported);
}

TEST_CASE("stock images find the agent on a drive of the name that they look for", "[qemu]") {
  qemu_world world{"seed"};
  auto with = ends();
  with.seed = world.place / seed_name;
  for (auto* name : {seed_name, agent_seed_name}) world.make_disk(world.place / name, 4096);
  auto made = make_command(world.plan(), host(world), std::move(with));
  REQUIRE(made);
  auto found = devices_with(made->words, "device_id", "incus_agent");
  REQUIRE(found.size() == 1);
  CHECK(found[0]["driver"] == "scsi-cd");
}

TEST_CASE("the hardware layout decides where NICs are and what offers the agent", "[qemu]") {
  qemu_world world{"layouts"};
  for (auto* name : {seed_name, agent_seed_name, lxd_agent_seed_name, "fast.img"})
    world.make_disk(world.place / name, 4096);
  auto plan = world.plan();
  plan.nics = {tap_nic("eth0"), tap_nic("eth1")};
  plan.drives.push_back({.device = "fast", .file = world.place / "fast.img", .bus = "virtio-blk"});
  auto make = [&](const char* layout, const machine_layout* state = nullptr) {
    plan.config["image.vm_layout"] = layout;
    auto with = ends();
    with.seed = world.place / seed_name;
    auto here = host(world);
    here.layout = state;
    return make_command(plan, here, std::move(with));
  };
  auto ports = [](const words& all) {
    words out;
    for (auto* id : {"dev-fast", "dev-eth0", "dev-eth1"}) out.push_back(devices_with(all, "id", id).at(0)["bus"]);
    return out;
  };
  auto lxd_devices = [](const words& all) {
    return devices_with(all, "device_id", "lxd_agent").size() + devices_with(all, "mount_tag", "config").size() +
           devices_with(all, "name", "com.canonical.lxd").size() + value_of(all, "-smbios").ends_with("product=LXD");
  };
  auto lxd = make("lxd"), legacy = make("");
  REQUIRE(lxd);
  REQUIRE(legacy);
  CHECK(ports(lxd->words) == words{"port0", "port4", "port5"});
  CHECK(lxd_devices(lxd->words) == 4);
  CHECK(value_of(lxd->words, "-fsdev").find("readonly=on") != std::string::npos);
  CHECK(ports(legacy->words) == words{"port0", "port1", "port2"});
  CHECK(lxd_devices(legacy->words) == 0);
  CHECK(make("legacy")->words == legacy->words);
  CHECK(make("other").error().code == fault::invalid);

  machine_layout saved{"pc-q35-7.2", plan.uuid, 64 << 20, 1, 1, 1, 11, {}};
  saved.places = {{"dev-root", "0"},     {"dev-config-drive", "1"}, {"dev-agent-drive", "2"},
                  {"dev-fast", "port0"}, {"dev-eth0", "port1"},     {"dev-eth1", "port2"}};
  auto resumed = make("lxd", &saved); // the state's layout counts, not the key
  REQUIRE(resumed);
  CHECK(ports(resumed->words) == ports(legacy->words));
  CHECK(lxd_devices(resumed->words) == 0);
}

TEST_CASE("the micro profile's ports are in the order in which its firmware numbers them", "[qemu]") {
  qemu_world world{"order"};
  std::filesystem::create_directories(world.place / "vm1/boot");
  qemu_world::put(world.place / "vm1/boot/kernel", "code");
  auto plan = world.plan();
  plan.config["boot.profile"] = "micro";
  CHECK(devices_with(command_of(world, plan)->words, "addr", "16.0").at(0)["id"] == "port0");
  plan.config["image.vm_layout"] = "lxd";
  CHECK(devices_with(command_of(world, plan)->words, "addr", "16.0").at(0)["id"] == "port4");
}

TEST_CASE("NICs take consecutive ports from the fifth, and other devices keep away from them", "[qemu]") {
  CHECK(port_order(hardware_layout::lxd, port_use::nic, 7) == std::vector{4, 5, 6, 3, 2, 1, 0});
  CHECK(port_order(hardware_layout::lxd, port_use::other, 7) == std::vector{0, 1, 2, 3, 6, 5, 4});
  CHECK(port_order(hardware_layout::legacy, port_use::nic, 6) == std::vector{0, 1, 2, 3, 4, 5});
  CHECK(port_count(hardware_layout::lxd, 0, micro_spare_ports) == 5);
  CHECK(port_count(hardware_layout::lxd, 3, micro_spare_ports) == 7);
  CHECK(port_count(hardware_layout::lxd, 1, spare_ports) == 1 + spare_ports);
  CHECK(port_count(hardware_layout::legacy, 1, micro_spare_ports) == 3);
}

TEST_CASE("drives boot by their priority, and files are never guessed at", "[qemu]") {
  qemu_world world{"drives"};
  auto plan = world.plan();
  world.make_disk(world.place / "cd.iso", 4096);
  drive_plan cd;
  cd.device = "install";
  cd.file = world.place / "cd.iso";
  cd.kind = drive_kind::cdrom;
  cd.boot_priority = 10;
  drive_plan fast;
  fast.device = "fast";
  fast.file = world.place / "fast.img";
  fast.bus = "nvme";
  fast.cache = "unsafe";
  world.make_disk(fast.file, 4096);
  plan.drives.insert(plan.drives.begin(), fast);
  plan.drives.push_back(cd);
  auto made = command_of(world, plan);
  REQUIRE(made);
  CHECK(devices_with(made->words, "id", "dev-install")[0]["bootindex"] == 0);
  CHECK(devices_with(made->words, "id", "dev-root")[0]["bootindex"] == 1);
  CHECK(devices_with(made->words, "id", "dev-fast")[0]["bootindex"] == 2);
  CHECK(devices_with(made->words, "id", "dev-root")[0]["serial"] == "lxd_root");
  CHECK(devices_with(made->words, "id", "dev-install")[0]["driver"] == "scsi-cd");
  CHECK(devices_with(made->words, "id", "dev-fast")[0]["bus"] == "port0");
  CHECK(devices_with(made->words, "driver", "pcie-root-port").size() == 1 + spare_ports);
  for (auto& node : devices_with(made->words, "driver", "throttle", "-blockdev")) {
    CHECK(node["file"]["driver"] == "raw");
    CHECK(node["file"]["file"]["filename"].get<std::string>().starts_with("/dev/fdset/"));
    CHECK(node["read-only"] == (node["node-name"] == "drive-install"));
    CHECK(node["cache"]["no-flush"] == (node["node-name"] == "drive-fast"));
  }
  for (const auto& word : made->words)
    CHECK(word.find(world.place.string()) == std::string::npos); // no path reaches it
  plan.drives[0].bus = "ide";
  CHECK(command_of(world, plan).error().code == fault::invalid);
}

TEST_CASE("a card has a queue for each descriptor of its tap", "[qemu]") {
  qemu_world world{"cards"};
  auto plan = world.plan();
  nic_plan one, two;
  one.device = "eth0";
  one.hwaddr = two.hwaddr = "00:16:3e:00:00:01";
  two.device = "uplink";
  auto queue = [] { return std::make_shared<unique_fd>(::open("/dev/null", O_RDWR)); };
  one.queues = {queue()};
  two.queues = {queue(), queue()};
  plan.nics = {one, two};
  auto made = command_of(world, plan);
  REQUIRE(made);
  CHECK(devices_with(made->words, "id", "net-eth0", "-netdev")[0].contains("fd"));
  auto both = devices_with(made->words, "id", "net-uplink", "-netdev")[0]["fds"].get<std::string>();
  auto last = 5 + made->descriptors.size() - 1;
  CHECK(both == std::to_string(last - 1) + ":" + std::to_string(last));
  auto device = devices_with(made->words, "id", "dev-uplink")[0];
  CHECK(device["mq"] == true);
  CHECK(device["romfile"].get<std::string>().empty());
  CHECK(device["vectors"] == 6);
  plan.nics[0].queues.clear();
  CHECK(command_of(world, plan).error().code == fault::unsupported);
}

TEST_CASE("vhost-net is opened for each queue where the host provides it", "[qemu]") {
  nic_plan nic;
  nic.device = "eth0";
  nic.queues.resize(2);
  CHECK(open_vhost_net(nic, true, "/dev/null")->size() == 2);
  CHECK(open_vhost_net(nic, false, "/dev/null")->empty());
  CHECK(open_vhost_net(nic, true, "/dev/no-vhost-net")->empty());
  CHECK_FALSE(open_vhost_net(nic, true, "/dev")); // other errors are not taken for its absence
  json backend{{"type", "tap"}, {"id", "net-eth0"}, {"vhost", false}, {"fd", "5"}};
  CHECK(nic_backend_object(nic, {"5"}, {}) == backend);
  backend.update({{"vhost", true}, {"vhostfd", "6"}});
  CHECK(nic_backend_object(nic, {"5"}, {"6"}) == backend);
  CHECK(nic_backend_object(nic, {"5", "6"}, {"7", "8"}) ==
        json{{"type", "tap"}, {"id", "net-eth0"}, {"vhost", true}, {"fds", "5:6"}, {"vhostfds", "7:8"}});
}

TEST_CASE("a NIC keeps the features that it had when its state was saved", "[qemu]") {
  qemu_world world{"features"};
  auto plan = world.plan();
  plan.nics = {tap_nic("eth0"), tap_nic("eth1")};
  auto booted = command_of(world, plan);
  REQUIRE(booted);
  CHECK(devices_with(booted->words, "id", "dev-eth0").at(0)["queue_reset"] == false);
  CHECK(devices_with(booted->words, "id", "net-eth0", "-netdev").at(0)["vhost"] == false); // it is emulated

  machine_layout saved{"pc-q35-7.2", plan.uuid, 64 << 20, 1, 1, 1, 8, {}};
  saved.places = {{"dev-root", "0"}, {"dev-eth0", "port0"}, {"dev-eth1", "port1"}};
  saved.vhost_ready = {"dev-eth1"};
  auto here = host(world, true);
  here.layout = &saved;
  auto resumed = make_command(plan, here, ends());
  REQUIRE(resumed);
  CHECK_FALSE(devices_with(resumed->words, "id", "dev-eth0").at(0).contains("queue_reset"));
  CHECK(devices_with(resumed->words, "id", "net-eth0", "-netdev").at(0)["vhost"] == false);
  CHECK(devices_with(resumed->words, "id", "dev-eth1").at(0)["queue_reset"] == false);
  const bool has_vhost = static_cast<bool>(unique_fd{::open("/dev/vhost-net", O_RDWR | O_CLOEXEC)});
  CHECK(devices_with(resumed->words, "id", "net-eth1", "-netdev").at(0)["vhost"] == has_vhost);
}

TEST_CASE("KVM is used where the probe passes, and only a refusal leads to emulation", "[qemu]") {
  qemu_world world{"offer"};
  const qemu_host here{qemu_world::helper(), world.place};
  auto probed = probe(qemu_world::helper());
  auto offered = here.offer(world.plan(), nullptr);
  REQUIRE(offered);
  CHECK(offered->kvm == probed.has_value());
  CHECK(here.accelerator() == (probed ? "kvm" : "tcg"));
  CHECK(accelerator_news(world.plan(), *offered).what == (probed ? "kvm" : "no-kvm"));
  CHECK(accelerator_news(world.plan(), *offered).detail == (probed ? "" : probed.error().message));

  machine_layout saved;
  saved.emulated = true;
  auto resumed = here.offer(world.plan(), &saved);
  REQUIRE(resumed);
  CHECK_FALSE(resumed->kvm);
  CHECK(accelerator_news(world.plan(), *resumed).what == (probed ? "resumed-emulated" : "no-kvm"));
}

TEST_CASE("the firmware's variables are kept, and made anew for another choice of secure boot", "[qemu]") {
  qemu_world world{"nvram"};
  auto nvram = world.place / "vm1/nvram";
  auto plan = world.plan();
  REQUIRE(command_of(world, plan));
  CHECK(text_in(nvram) == std::string(4096, 'p'));
  { std::ofstream{nvram, std::ios::in | std::ios::out} << "kept"; }
  REQUIRE(command_of(world, plan));
  CHECK(text_in(nvram).starts_with("kept"));
  plan.config["security.secureboot"] = "true";
  REQUIRE(command_of(world, plan));
  CHECK(text_in(nvram) == std::string(4096, 's'));
}

TEST_CASE("the micro profile starts the kernel that came with the image", "[qemu]") {
  qemu_world world{"micro"};
  auto plan = world.plan();
  plan.config["boot.profile"] = "micro";
  CHECK(command_of(world, plan).error().code == fault::unsupported);
  auto boot = world.place / "vm1/boot";
  std::filesystem::create_directories(boot);
  qemu_world::put(boot / "kernel", "code");
  auto made = command_of(world, plan);
  REQUIRE(made);
  CHECK(made->boot == boot);
  CHECK(value_of(made->words, "-kernel") == "/boot/kernel");
  CHECK(value_of(made->words, "-append") == "console=ttyS0");
  CHECK(value_of(made->words, "-initrd").empty());
  CHECK(value_of(made->words, "-spice").empty());
  CHECK(devices_with(made->words, "id", "screen").empty());
  CHECK(value_of(made->words, "-machine").find("pflash") == std::string::npos);
  CHECK_FALSE(std::filesystem::exists(world.place / "vm1/nvram"));
  qemu_world::put(boot / "initrd", "root");
  qemu_world::put(boot / "cmdline", "quiet a,b=\"c\"\n");
  made = command_of(world, plan);
  REQUIRE(made);
  CHECK(value_of(made->words, "-append") == "quiet a,b=\"c\"");
  CHECK(value_of(made->words, "-initrd") == "/boot/initrd");
  for (const auto& words : {std::string{"two\nlines"}, std::string(5000, 'x')}) {
    qemu_world::put(boot / "cmdline", words);
    CHECK(command_of(world, plan).error().code == fault::invalid);
  }
  std::filesystem::remove(boot / "kernel");
  std::filesystem::create_symlink("/etc/passwd", boot / "kernel");
  CHECK(command_of(world, plan).error().code == fault::unsupported);
}

TEST_CASE("a machine has huge pages whole", "[qemu]") {
  qemu_world world{"pages"};
  struct row {
    const char* memory;
    uint64_t page;
    const char* size; // empty: refused
  };
  for (auto each : {row{"65MiB", 2 << 20, "size=64M"}, row{"1536MiB", 1 << 30, "size=1024M"},
                    row{"512MiB", 1 << 30, ""}, row{"25%", 2 << 20, "size=2046M"}}) {
    auto plan = world.plan();
    plan.config = {{"limits.memory", each.memory}, {"limits.memory.hugepages", "true"}};
    auto here = host(world);
    here.huge_page = each.page;
    auto made = make_command(plan, here, ends());
    INFO(each.memory);
    REQUIRE(made.has_value() == (*each.size != 0));
    if (made) CHECK(boot_memory(made->words) == each.size);
    if (!made) CHECK(made.error().message.find("huge pages") != std::string::npos);
  }
}

TEST_CASE("a QEMU without SPICE has a screen all the same", "[qemu]") {
  qemu_world world{"spice"};
  auto here = host(world);
  REQUIRE_FALSE(value_of(make_command(world.plan(), here, ends())->words, "-spice").empty());
  here.spice = false;
  auto made = make_command(world.plan(), here, ends());
  REQUIRE(made);
  CHECK(value_of(made->words, "-spice").empty());
  CHECK(value_of(made->words, "-vnc") == "none");
  CHECK(devices_with(made->words, "id", "screen").size() == 1);
}

// QEMU makes devices in the older form first, then those in JSON; what a user adds may need ours.
TEST_CASE("devices of raw.qemu come after ours", "[qemu]") {
  qemu_world world{"raw"};
  auto plan = world.plan();
  plan.config["raw.qemu"] = "-device virtio-rng-pci,bus=port3";
  plan.drives[0].device = "root";
  auto made = command_of(world, plan);
  REQUIRE(made);
  CHECK(made->words.back() == "virtio-rng-pci,bus=port3");
  for (size_t i = 0; i + 1 < made->words.size(); ++i)
    if (made->words[i] == "-device") CHECK_FALSE(made->words[i + 1].starts_with('{'));
}

TEST_CASE("raw.qemu is split as a shell would, and nothing in it is run", "[qemu]") {
  CHECK(split_words("")->empty());
  CHECK(*split_words(" -a  b\n-c\t'd e' ") == words{"-a", "b", "-c", "d e"});
  CHECK(*split_words(R"(x"y z"'' "" \ \" $(id) `id`)") == words{"xy z", "", " \"", "$(id)", "`id`"});
  CHECK_FALSE(split_words("\"open"));
  CHECK_FALSE(split_words("end\\"));
}

TEST_CASE("names in QEMU follow from those in the configuration", "[qemu]") {
  CHECK(device_id("eth0") == "dev-eth0");
  CHECK(device_id("a b").starts_with("dev-."));
  CHECK(device_id("a b") == device_id("a b"));
  CHECK(device_id("a b") != device_id("a c"));
  CHECK(device_id(".x") != "dev-.x");
  CHECK(drive_node(std::string(64, 'n')).size() <= 31);
}

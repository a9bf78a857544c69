#include "backends/instance/qemu/command_line.hpp"

#include "messages/json_text.hpp"

namespace troupe::qemu {

std::string doubled_commas(std::string text) {
  for (size_t at = 0; (at = text.find(',', at)) != std::string::npos; at += 2) text.insert(at, ",");
  return text;
}

std::string option_text(const json& values, std::string_view but) {
  std::string text;
  for (const auto& [name, value] : values.items()) {
    if (name == but) continue;
    text += "," + name + "=";
    if (value.is_string()) text += doubled_commas(value.get<std::string>());
    if (value.is_boolean()) text += value == true ? "on" : "off";
    if (value.is_number()) text += dump_json(value);
    if (value.is_array() && value.size() == 1) text += dump_json(value[0]);
  }
  return text;
}

void command_line::add_device(const json& device) {
  add("-device", device["driver"].get<std::string>() + option_text(device, "driver"));
}

void command_line::add_fixed(std::string driver, json properties) {
  if (driver.ends_with('-')) driver += arch_.bus;
  properties["driver"] = driver;
  if (arch_.root && !properties.contains("bus")) properties["bus"] = arch_.root;
  add_device(properties);
}

void command_line::add_serial_port(const std::string& id, const std::string& name, const std::string& backend) {
  add("-chardev", backend + ",id=" + id);
  add_device(json{{"driver", "virtserialport"}, {"id", id}, {"bus", "channels.0"}, {"chardev", id}, {"name", name}});
}

std::string command_line::give(unique_fd fd) {
  out.descriptors.push_back(std::move(fd));
  return std::to_string(first_ + static_cast<int>(out.descriptors.size()) - 1);
}

std::string command_line::give_as_file(unique_fd fd) {
  auto set = std::to_string(++sets_);
  add("-add-fd", "fd=" + give(std::move(fd)) + ",set=" + set);
  return "/dev/fdset/" + set;
}

std::string command_line::port_for(const std::string& device, port_use use) {
  if (!arch_.ports) return {};
  if (layout_) return layout_->places.at(device);
  for (int port : port_order(hardware, use, ports))
    if (places_taken_.insert(port_name(port)).second) return port_name(port);
  return {};
}

outcome<std::string> command_line::place_on(const std::string& bus, const std::string& device) {
  if (layout_) return layout_->places.at(device);
  return free_place_on(bus, guest(), places_taken_).map([this](std::string&& place) {
    return *places_taken_.insert(std::move(place)).first;
  });
}

} // namespace troupe::qemu

#include "gateway/views/uefi_view.hpp"

#include "backends/instance/qemu/firmware.hpp"
#include "backends/instance/qemu/uefi_variables.hpp"
#include "messages/try.hpp"
#include "runtime/base/encoding.hpp"

namespace troupe {
namespace {

struct firmware_choice {
  std::string architecture;
  config_map config;
};

outcome<firmware_choice> firmware_of(const services& with, const std::string& id) {
  auto records = with.db.read();
  auto spec = load<schema::InstanceSpec>(records, table::instances, id);
  if (!spec) return fail(fault::not_found, "Instance not found");
  return spec->read([&](schema::InstanceSpec::Reader is) -> outcome<firmware_choice> {
    if (is.getType() == schema::InstanceType::CONTAINER)
      return fail(fault::invalid, "Only virtual machines have UEFI variables");
    return firmware_choice{text(is.getArchitecture()), expand(records, is).config};
  });
}

uefi_view view_of_variables(const qemu::uefi_variables& all) {
  return uefi_view::make([&](schema::UefiVariables::Builder out) {
    auto list = out.initVariables(static_cast<unsigned>(all.size()));
    unsigned at = 0;
    for (auto& [name, variable] : all) {
      list[at].setName(name);
      auto shown = list[at++].initVariable();
      shown.setData(to_hex(variable.data));
      shown.setAttr(variable.attributes);
      shown.setTimestamp(to_hex(variable.timestamp));
      shown.setDigest(to_hex(variable.digest));
    }
  });
}

outcome<qemu::uefi_variables> variables_in(schema::UefiVariables::Reader wanted) {
  qemu::uefi_variables out;
  for (auto entry : wanted.getVariables()) {
    auto given = entry.getVariable();
    auto data = from_hex(view(given.getData())), timestamp = from_hex(view(given.getTimestamp())),
         digest = from_hex(view(given.getDigest()));
    if (!data || !timestamp || !digest)
      return fail(fault::invalid, "UEFI variable " + text(entry.getName()).substr(0, 100) +
                                      ": data, timestamp and digest must be pairs of hexadecimal digits");
    out[text(entry.getName())] = {*data, given.getAttr(), *timestamp, *digest};
  }
  return out;
}

} // namespace

outcome<uefi_view> view_uefi(const services& with, const std::string& id, const located_root& root) {
  auto firmware = TRY(firmware_of(with, id));
  return qemu::read_uefi_variables(TRY(qemu::read_nvram(firmware.architecture, firmware.config, root.root.path)))
      .map(view_of_variables);
}

outcome<void> replace_uefi(const services& with, const std::string& id, const located_root& root,
                           const uefi_view& wanted, const std::string& etag) {
  auto firmware = TRY(firmware_of(with, id));
  auto variables = TRY(wanted.read(variables_in));
  auto spec = load<schema::InstanceSpec>(with.db.read(), table::instances, id);
  if (spec && spec->read([](auto is) { return is.getStateful(); }))
    return fail(
        fault::wrong_state,
        "The VM's saved state would overwrite the UEFI variables; start it and stop it without its state first");
  return qemu::change_nvram(
      firmware.architecture, firmware.config, root.root.path, [&](std::string image) -> outcome<std::string> {
        if (!etag.empty() && etag != etag_of(view_of_variables(TRY(qemu::read_uefi_variables(image))).bytes()))
          return fail(fault::precondition, "The UEFI variables were changed in the meantime (ETag does not match)");
        return qemu::with_uefi_variables(std::move(image), variables);
      });
}

} // namespace troupe

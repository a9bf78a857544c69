#include "net/ovn/northbound_rows.hpp"

namespace troupe {

std::string network_rows::add_to(const std::string& parent, const char* column, const ovsdb_table& table,
                                 const std::string& name, ovsdb_row row) {
  auto key = add(table, name, std::move(row));
  insert(parent, column, key);
  return key;
}

std::string ovn_set(const std::vector<cidr>& items) {
  std::string out;
  for (auto& item : items) out += (out.empty() ? "" : ", ") + prefix_text(item);
  return '{' + out + '}';
}

wanted_rows northbound_rows(const ovn_setup& setup) {
  network_rows out{{setup.names().prefix}, setup, setup.names(), ovn_families(setup.network)};
  add_switch_rows(out);
  add_router_rows(out);
  add_acl_rows(out);
  add_listener_rows(out);
  return {std::move(out.prefix), std::move(out.rows)};
}

} // namespace troupe

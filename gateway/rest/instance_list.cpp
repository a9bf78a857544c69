#include "gateway/rest/all_projects.hpp"
#include "gateway/rest/list_reply.hpp"
#include "gateway/rest/routes.hpp"
#include "gateway/views/instance_filter.hpp"
#include "gateway/views/instance_view.hpp"
#include "gateway/views/instance_writer.hpp"
#include "messages/percent.hpp"
#include "messages/try.hpp"

#include <charconv>

namespace troupe {
namespace {

struct instance_query {
  list_filter filter;
  std::optional<schema::InstanceType> type;
  int recursion = 0;
  bool all_projects = false;
  std::string prefix, first_key; // of the records
  size_t limit = 0;              // 0: none
};

// `instance-type` and the older collection names narrow a list.
std::optional<schema::InstanceType> wanted_type(const rest_request& from) {
  auto wanted = from.http->parameter("instance-type");
  auto& collection = from.http->segments[1];
  if (collection == "virtual-machines" || wanted == "virtual-machine") return schema::InstanceType::VIRTUAL_MACHINE;
  if (collection == "containers" || wanted == "container") return schema::InstanceType::CONTAINER;
  return std::nullopt;
}

outcome<size_t> page_limit(std::string_view text) {
  size_t out = 0;
  auto [end, bad] = std::from_chars(text.data(), text.data() + text.size(), out);
  if (text.empty() || (bad == std::errc{} && end == text.data() + text.size())) return out;
  return fail(fault::invalid, "The parameter \"limit\" must be a number");
}

outcome<instance_query> instance_query_of(const rest_request& from) {
  constexpr size_t after_bytes_max = 256;
  instance_query out{TRY(list_filter::parse(from.http->parameter("filter"))), wanted_type(from), from.recursion(),
                     is_true(from.http->parameter("all-projects"))};
  out.limit = TRY(page_limit(from.http->parameter("limit")));
  auto after = from.http->parameter("after");
  if (after.size() > after_bytes_max) return fail(fault::invalid, "The parameter \"after\" is too long");
  if (!out.all_projects) out.prefix = from.head->project + '/';
  out.first_key = after.empty() ? out.prefix : out.prefix + std::string{after} + '\0';
  // Released versions do not apply the type to a plain list of URLs, except in this collection.
  if (out.recursion == 0 && out.filter.empty() && from.http->segments[1] != "virtual-machines") out.type.reset();
  return out;
}

class instance_lister {
public:
  instance_lister(const rest_request& from, instance_query query, list_reply& out)
      : from_{from}, query_{std::move(query)}, out_{out}, others_{query_.recursion == 2
                                                                      ? measure_elsewhere(from.with(), query_.prefix)
                                                                      : measured_elsewhere{}} {}

  void run() {
    records_.scan_from(table::instances, query_.first_key, [&](std::string_view key, std::string_view bytes) {
      if (!key.starts_with(query_.prefix)) return false;
      auto slash = key.find('/');
      entity instance{"instance", std::string{key.substr(0, slash)}, std::string{key.substr(slash + 1)}};
      if (from_.head->who.may("can_view", instance)) add(instance, bytes);
      return out_.is_wanted() && (query_.limit == 0 || out_.size() < query_.limit);
    });
  }

private:
  void add(const entity& instance, std::string_view bytes) {
    if (query_.recursion == 0 && query_.filter.empty() && !query_.type) return add_url(instance);
    spec_record::from_bytes(bytes).read([&](schema::InstanceSpec::Reader spec) {
      if ((query_.type && spec.getType() != *query_.type) || !passes(query_.filter, expand_, spec)) return;
      if (query_.recursion == 0) return add_url(instance);
      auto status = expand_.members().status_of(spec);
      auto& text = out_.next();
      if (query_.recursion != 1) return write_instance_full(text, from_.with(), expand_, spec, status, others_);
      writer_.write_fields(text += '{', spec, status);
      text += '}';
    });
  }

  void add_url(const entity& instance) {
    auto name = query_.all_projects ? with_project({instance.project, instance.name}) : instance.name;
    write_json_string(out_.next(), shown_url("/1.0/" + from_.http->segments[1] + '/' + name));
  }

  const rest_request& from_;
  instance_query query_;
  list_reply& out_;
  measured_elsewhere others_; // before the read view, because it waits
  snapshot records_ = from_.with().db.read();
  expander expand_{records_};
  instance_writer writer_{expand_};
};

} // namespace

void get_instances(const rest_request& from) {
  reply_list(from, [from](list_reply& out) -> outcome<void> {
    auto query = TRY(instance_query_of(from));
    instance_lister{from, std::move(query), out}.run();
    return {};
  });
}

} // namespace troupe

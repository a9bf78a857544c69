#include "gateway/bus/check.hpp"
#include "gateway/bus/management.hpp"
#include "gateway/bus/methods.hpp"
#include "gateway/bus/page.hpp"
#include "gateway/views/resource_view.hpp"

namespace troupe::on_bus {
namespace {

using dynamic_builder = capnp::DynamicStruct::Builder;

// The handle of a project has no names: it is the project of its header.
resource_id resource_at(const call_ptr& c) {
  bool is_project = short_name(c->type) == "Project";
  return {&kind_of_call(c), c->at.head->project, is_project ? std::vector{c->at.head->project} : c->at.names};
}

place place_of(const call_ptr& c, const resource_id& id) {
  if (id.kind->type == "project") return project_at(c->at, id.names[0]);
  auto out = c->at;
  out.names = id.names;
  return out;
}

// `fill(results)` runs on a blocking thread.
template <class Fill>
kj::Promise<void> reply_with(const call_ptr& c, Fill fill) {
  using results_ptr = std::shared_ptr<capnp::MallocMessageBuilder>;
  auto type = c->method.getResultType();
  auto work = [type, fill]() -> outcome<results_ptr> {
    auto results = std::make_shared<capnp::MallocMessageBuilder>();
    TRY(fill(results->initRoot<capnp::DynamicStruct>(type)));
    return results;
  };
  return on_blocking_thread(c->at, std::move(work)).then([c, type](results_ptr&& results) {
    c->context.setResults(results->getRoot<capnp::DynamicStruct>(type).asReader());
  });
}

kj::Promise<void> begin_change(const call_ptr& c, change_verb verb, change_resource::fields what,
                               const std::optional<place>& result = {}) {
  auto id = resource_at(c);
  what.names = id.names;
  what.of_member = names_member(c->at);
  return begin(c, result, role::resources, change_resource{c->at.head, *id.kind, verb, what});
}

} // namespace

// A method without a Page lists all.
kj::Promise<void> list_resources(const call_ptr& c) {
  bool paged = c->method.getParamType() == capnp::Schema::from<bus::Page>();
  auto page = paged ? c->params<bus::Page>() : bus::Page::Reader{};
  return reply_with(c,
                    [&with = c->with(), head = c->at.head, through = c->at.project(), collection = resource_at(c),
                     paged, after = text(page.getAfter()), limit = page.getLimit(),
                     filter = filter_of(page)](dynamic_builder out) -> outcome<void> {
                      auto records = with.db.read();
                      TRY(collection.check_ancestors(records));
                      resource_printer printer{with, records, head->who, *collection.kind};
                      auto item_type =
                          out.getSchema().getFieldByName("items").getType().asList().getStructElementType();
                      auto wanted = [&](std::string_view name, std::string_view record) {
                        auto id = collection.below(std::string{name});
                        if (!id.is_visible(head->who, through)) return false;
                        if (filter.empty()) return true;
                        capnp::MallocMessageBuilder scratch;
                        auto item = scratch.initRoot<capnp::DynamicStruct>(item_type);
                        printer.fill_view(item, id, record);
                        return passes(filter, item.asReader());
                      };
                      auto found =
                          read_page(records, table_of(*collection.kind), collection.key(), after, limit, wanted);
                      auto items = out.init("items", count(found.rows)).as<capnp::DynamicList>();
                      for (unsigned i = 0; i < items.size(); ++i)
                        printer.fill_view(items[i].as<capnp::DynamicStruct>(), collection.below(found.rows[i].first),
                                          found.rows[i].second);
                      if (paged) out.set("next", capnp::Text::Reader{found.next});
                      return {};
                    });
}

kj::Promise<void> view_resource(const call_ptr& c) {
  return reply_with(c,
                    [&with = c->with(), head = c->at.head, id = resource_at(c)](dynamic_builder out) -> outcome<void> {
                      auto records = with.db.read();
                      auto record = TRY(id.load(records));
                      resource_printer{with, records, head->who, *id.kind}.fill_view(out, id, record);
                      return {};
                    });
}

kj::Promise<void> create_resource(const call_ptr& c) {
  auto collection = resource_at(c);
  if (hooks_of(*collection.kind).per_member) refuse_target(c->at);
  capnp::MallocMessageBuilder copy;
  copy.setRoot(c->context.getParams());
  auto post = copy.getRoot<capnp::DynamicStruct>(c->method.getParamType());
  auto name = value_of(settle_name(c->with().db.read(), collection, post));
  return begin_change(c, change_verb::CREATE, {.body = post.asReader()}, place_of(c, collection.below(name)));
}

// The parameters are (body, guard), or (body, etag, given) where a list of fields makes it a patch.
kj::Promise<void> update_resource(const call_ptr& c) {
  auto params = c->context.getParams();
  change_resource::fields what{.body = params.get("body").as<capnp::DynamicStruct>()};
  bool patch = false;
  if (params.getSchema().findFieldByName("guard") != nullptr) {
    auto guard = params.get("guard").as<bus::Guard>();
    what.etag = text(guard.getEtag());
    patch = guard.getPatch();
  } else {
    what.etag = text(params.get("etag").as<capnp::Text>());
    patch = params.has("given");
    what.given = to_vector(params.get("given").as<capnp::List<capnp::Text>>());
  }
  return begin_change(c, patch ? change_verb::PATCH : change_verb::UPDATE, what);
}

kj::Promise<void> rename_resource(const call_ptr& c) {
  auto renamed = resource_at(c);
  renamed.names.back() = text(c->params<schema::Rename>().getName());
  return begin_change(c, change_verb::RENAME, {.new_name = renamed.names.back()}, place_of(c, renamed));
}

kj::Promise<void> delete_resource(const call_ptr& c) { return begin_change(c, change_verb::REMOVE, {}); }

} // namespace troupe::on_bus

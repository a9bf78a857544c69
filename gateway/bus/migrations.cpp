#include "actors/storage/volumes.hpp"
#include "gateway/bus/check.hpp"
#include "gateway/bus/methods.hpp"
#include "gateway/bus/page.hpp"
#include "gateway/migration/beginning.hpp"

namespace troupe::on_bus {
namespace {

template <class Results>
void tell_secrets(const call_ptr& c, const migration_secrets& secrets) {
  config_map told{secrets.begin(), secrets.end()};
  fill(c->results<Results>().initSecrets(static_cast<unsigned>(told.size())), told);
}

sending sending_in(const call_ptr& c, bus::Instance::SendParams::Reader params) {
  auto to = params.getTo();
  auto snapshot = text(params.getSnapshot());
  auto out = value_of(sending_of(*c->at.head, c->at.name(), to));
  out.snapshot = snapshot;
  return out;
}

template <class Post>
coming allowed_sender(const call_ptr& c, const message<Post>& post) {
  auto out = value_of(post.read([](auto p) { return sender_of(p); }));
  if (out.from) restrict_to_project(out.from->where, c->with().db.read(), c->at.head->who, c->at.project());
  return out;
}

kj::Promise<void> begin_sending(const call_ptr& c, sending what) {
  if (what.to) restrict_to_project(what.to->where, c->with().db.read(), c->at.head->who, c->at.project());
  auto out = std::make_shared<outgoing>(value_of(gather(c->with(), what)));
  return ask_operation(c, role::operations, operation_of(c->with(), c->at.head, what))
      .then([c, what, out](operation_record&& record) {
        if (!c->repeats) tell_secrets<bus::Sending>(c, send(c->at.of->context, c->at.head->who, record, what, *out));
        reply_operation(c, record, std::nullopt);
      });
}

} // namespace

kj::Promise<void> receive_instance(const call_ptr& c) {
  auto post = copy_of<schema::CreateInstance>(c->params<schema::CreateInstance>());
  auto sender = allowed_sender(c, post);
  return ask_operation(c, role::instances, envelope<schema::CreateInstance>{post, c->at.head})
      .then([c, sender](operation_record&& record) {
        if (!c->repeats && !c->at.head->plan)
          tell_secrets<bus::InstanceChange>(c, receive(c->at.of->context, c->at.head->who, record, sender));
        reply_operation(c, record, c->at.below(text(c->params<schema::CreateInstance>().getName())));
      });
}

kj::Promise<void> send_instance(const call_ptr& c) {
  return begin_sending(c, sending_in(c, c->params<bus::Instance::SendParams>()));
}

kj::Promise<void> receive_volume(const call_ptr& c, const place& made) {
  auto post = copy_of<schema::VolumesPost>(c->params<schema::VolumesPost>());
  auto sender = allowed_sender(c, post);
  return ask_operation(c, role::pools, create_volume{c->at.name(), {post, c->at.head}})
      .then([c, sender, made](operation_record&& record) {
        if (!c->repeats && !c->at.head->plan)
          tell_secrets<bus::Pool::CreateVolumeResults>(c, receive(c->at.of->context, c->at.head->who, record, sender));
        reply_operation(c, record, made);
      });
}

kj::Promise<void> send_volume(const call_ptr& c) {
  if (c->at.name(1) != "custom") refuse(fault::invalid, "Only custom volumes can be sent");
  auto params = c->params<bus::Volume::SendParams>();
  return begin_sending(c, value_of(sending_of(c->with(), *c->at.head, c->at.name(0), c->at.name(2),
                                              text(params.getSnapshot()), params.getTo())));
}

} // namespace troupe::on_bus

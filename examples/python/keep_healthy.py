#!/usr/bin/env python3
"""keep_healthy.py IMAGE COUNT NETWORK LISTEN_ADDRESS [URL...]: keeps COUNT healthy web servers behind a load balancer."""

import asyncio
import os
import sys

import troupe

image, count, network, listen, *urls = sys.argv[1:]
client = troupe.Client(urls or None, token=os.getenv("TROUPE_TOKEN", ""), server_certificate=os.getenv("TROUPE_SERVER_CERT"))
api = client.api
CONFIG = {"user.balancer": listen, "health.http": "http://localhost:80/", "health.interval": "2", "health.restart": "true"}


async def reconcile(cache: troupe.Cache, _key: str) -> None:
    ours = {one.name: one.object for one in cache.of_kind("instance") if one.object["config"].get("user.balancer") == listen}
    lost = {name for name in ours if ours[name]["status"] == "Error"}  # for example on an offline member
    names = [f"{image}-{n}" for n in range(int(count) + len(lost))]  # fixed names: a stale cache cannot create too many
    wanted = [name for name in names if name not in lost][:int(count)]
    healthy = {name: ip["address"] for name in ours if ours[name]["conditions"]["health"] == "healthy"
               for ip in ours[name]["conditions"]["addresses"] if "." in ip["address"] and ours[name]["status"] != "Frozen"}
    surplus = ours.keys() - lost - set(wanted) if healthy.keys() >= set(wanted) else set()
    backends = {name: healthy[name] for name in healthy if name not in surplus}
    balancer = cache[f"/1.0/networks/{network}/load-balancers/{listen}"].object
    if backends != {one["name"]: one["target_address"] for one in balancer["backends"]}:
        await api.patch_network_load_balancer(network, listen, {
            "backends": [{"name": name, "target_address": ip} for name, ip in backends.items()],
            "ports": [{"protocol": "tcp", "listen_port": "80", "target_backend": list(backends)}] if backends else []})
    for name in wanted:
        if name not in ours:
            await (await api.post_instances({"name": name, "source": {"type": "image", "alias": image}, "config": CONFIG})).wait()
        elif ours[name]["status"] == "Stopped":
            await (await api.put_instance_state(name, {"action": "start"})).wait()
    for name in surplus:
        await (await api.delete_instance(name, force=True)).wait()


asyncio.run(client.reconcile(["default.instance.>", "default.network-load-balancer.>"], reconcile, key=lambda _: listen, timeout=60))

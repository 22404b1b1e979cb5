"""Calls and watches over gRPC that outlast the failure of an API server. docs/grpc.md shows how to use them."""

import json
import os
import time
from pathlib import Path

import grpc

from minik8s.wire.minik8s.api_pb2 import Request, Response, WatchEvent, WatchRequest

SERVICE = "/minik8s.v1.Kubernetes"
TRANSIENT = ("UNAVAILABLE", "DEADLINE_EXCEEDED", "CANCELLED")

files = [Path(os.environ[f"MINIK8S_{name}"]).read_bytes() for name in ("CACERT", "KEY", "CERT")]
options = [
    ("grpc.service_config", '{"loadBalancingConfig": [{"round_robin": {}}]}'),
    ("grpc.ssl_target_name_override", "kubernetes"),  # The certificate of each server has this name.
    ("grpc.keepalive_time_ms", 10_000),  # Pings detect a frozen server,
    ("grpc.http2.max_pings_without_data", 0),  # also during a quiet watch.
    ("grpc.max_reconnect_backoff_ms", 2000),
    ("grpc.max_receive_message_length", -1),
    ("grpc.enable_http_proxy", 0),
]
target = "ipv4:" + os.environ["MINIK8S_GRPC_ENDPOINTS"]
channel = grpc.secure_channel(target, grpc.ssl_channel_credentials(*files), options)


def status_of(error):
    return json.loads(dict(error.trailing_metadata() or ()).get("minik8s-status-bin", "{}"))


def was_not_executed(error):
    status = status_of(error)
    if status.get("code") == 429:
        return "retryAfterSeconds" in status.get("details", {})
    return status.get("code") == 503


def pause(error):
    time.sleep(status_of(error).get("details", {}).get("retryAfterSeconds", 1))


def call(method, **fields):
    send = channel.unary_unary(f"{SERVICE}/{method}", Request.SerializeToString, Response.FromString)
    is_read = method in ("Get", "List")
    deadline = time.monotonic() + 120
    while True:
        try:
            return json.loads(send(Request(**fields), timeout=30, wait_for_ready=True).body)
        except grpc.RpcError as error:
            can_retry = was_not_executed(error) or (is_read and error.code().name in TRANSIENT)
            if not can_retry or time.monotonic() > deadline:
                raise
            pause(error)


def watch(query=(), **fields):
    open_stream = channel.stream_stream(f"{SERVICE}/Watch", WatchRequest.SerializeToString, WatchEvent.FromString)
    revision = None
    while True:
        if revision is None:
            listing = call("List", query=dict(query), **fields)
            revision = listing["metadata"]["resourceVersion"]
            seen = {}  # the uids of the last write's objects, by its revision
            yield "LIST", listing["items"]
        request = Request(query=dict(query, resourceVersion=revision, allowWatchBookmarks="true"), **fields)
        try:
            for event in open_stream(iter([WatchRequest(open=request)]), wait_for_ready=True):
                if event.type in ("BOOKMARK", "ERROR"):
                    revision = None if event.type == "ERROR" else str(event.revision)
                    continue
                revision = str(event.revision - 1)  # One write can change several objects, so more may follow.
                item = json.loads(event.object)
                uids = seen.get(event.revision, set())
                if item["metadata"]["uid"] not in uids:
                    seen = {event.revision: uids | {item["metadata"]["uid"]}}
                    yield event.type, item
        except grpc.RpcError as error:
            if status_of(error).get("code") in (410, 504):  # The store does not have this revision.
                revision = None
            elif not was_not_executed(error) and error.code().name not in TRANSIENT:
                raise
            pause(error)

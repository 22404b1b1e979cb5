// Calls and watches over gRPC that outlast the failure of an API server. docs/grpc.md shows how to use them.
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import grpc from "@grpc/grpc-js";
import protoLoader from "@grpc/proto-loader";

const TRANSIENT = [grpc.status.UNAVAILABLE, grpc.status.DEADLINE_EXCEEDED, grpc.status.CANCELLED];

const definition = protoLoader.loadSync("api.proto", { keepCase: true, longs: String });
const { Kubernetes } = grpc.loadPackageDefinition(definition).minik8s.v1;
const files = ["CACERT", "KEY", "CERT"].map((name) => readFileSync(process.env[`MINIK8S_${name}`]));
const client = new Kubernetes(`ipv4:${process.env.MINIK8S_GRPC_ENDPOINTS}`, grpc.credentials.createSsl(...files), {
  "grpc.service_config": '{"loadBalancingConfig": [{"round_robin": {}}]}',
  "grpc.ssl_target_name_override": "kubernetes", // The certificate of each server has this name.
  "grpc.default_authority": "kubernetes",
  "grpc.keepalive_time_ms": 10_000, // Pings detect a frozen server.
  "grpc.max_reconnect_backoff_ms": 2000,
  "grpc.max_receive_message_length": -1,
  "grpc.enable_http_proxy": 0,
});

const whenReady = () => new grpc.Metadata({ waitForReady: true });
const statusOf = (error) => JSON.parse(error.metadata?.get("minik8s-status-bin")[0] ?? "{}");
const wasNotExecuted = (error) => {
  const { code, details } = statusOf(error);
  return code === 503 || (code === 429 && details?.retryAfterSeconds > 0);
};
const pause = (error) => sleep(1000 * (statusOf(error).details?.retryAfterSeconds ?? 1));

async function call(method, request) {
  const send = promisify(client[method]).bind(client);
  const isRead = ["Get", "List"].includes(method);
  const deadline = Date.now() + 120_000;
  while (true) {
    try {
      const response = await send(request, whenReady(), { deadline: Date.now() + 30_000 });
      return JSON.parse(response.body);
    } catch (error) {
      const canRetry = wasNotExecuted(error) || (isRead && TRANSIENT.includes(error.code));
      if (!canRetry || Date.now() > deadline) throw error;
      await pause(error);
    }
  }
}

async function* watch(request) {
  let revision = null;
  let seen; // the uids of the last write's objects, by its revision
  while (true) {
    if (revision === null) {
      const listing = await call("List", request);
      revision = listing.metadata.resourceVersion;
      seen = {};
      yield ["LIST", listing.items];
    }
    const query = { ...request.query, resourceVersion: revision, allowWatchBookmarks: "true" };
    const stream = client.Watch(whenReady());
    stream.end({ open: { ...request, query } });
    try {
      for await (const event of stream) {
        if (["BOOKMARK", "ERROR"].includes(event.type)) {
          revision = event.type === "ERROR" ? null : event.revision;
          continue;
        }
        revision = String(BigInt(event.revision) - 1n); // One write can change several objects, so more may follow.
        const item = JSON.parse(event.object);
        const uids = seen[event.revision] ?? [];
        if (!uids.includes(item.metadata.uid)) {
          seen = { [event.revision]: [...uids, item.metadata.uid] };
          yield [event.type, item];
        }
      }
    } catch (error) {
      if ([410, 504].includes(statusOf(error).code)) revision = null; // The store does not have this revision.
      else if (!wasNotExecuted(error) && !TRANSIENT.includes(error.code)) throw error;
      await pause(error);
    } finally {
      stream.cancel();
    }
  }
}

// Records puts, reads and a watch for `minik8s verify`. After `npm install etcd3` and `eval "$(minik8s env)"`, run:
//   node record_history.mjs | minik8s verify -
import { randomUUID } from "node:crypto";
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Etcd3 } from "etcd3";

const env = process.env;
const client = new Etcd3({
  hosts: env.ETCDCTL_ENDPOINTS.split(","),
  credentials: env.ETCDCTL_CACERT && {
    rootCertificate: readFileSync(env.ETCDCTL_CACERT),
    privateKey: readFileSync(env.ETCDCTL_KEY),
    certChain: readFileSync(env.ETCDCTL_CERT),
  },
  grpcOptions: { "grpc.ssl_target_name_override": "localhost", "grpc.enable_http_proxy": 0 },
  defaultCallOptions: (context) => (context.isStream ? {} : { deadline: Date.now() + 3000 }),
});

const now = () => (performance.timeOrigin + performance.now()) / 1000;
const print = (record) => console.log(JSON.stringify(record));
const text = (buffer) => buffer.toString("latin1");
const pair = (kv) => [text(kv.key), text(kv.value), kv.create_revision, kv.mod_revision, kv.version, kv.lease];

async function currentRevision() {
  for (let attempt = 1; ; attempt++) {
    try {
      return (await client.get("orders/").exec()).header.revision;
    } catch (error) {
      if (attempt === 100) throw error;
      await sleep(300);
    }
  }
}

// `call` contains all retries, and `answerOf` says what its result tells the caller.
async function record(request, call, answerOf) {
  const line = { type: "call", begin_s: now(), request };
  try {
    const answer = answerOf(await call());
    print({ ...line, end_s: now(), outcome: "ok", answer });
  } catch (error) {
    print({ ...line, end_s: now(), outcome: "unknown", error: error.message });
  }
}

const start = Number(await currentRevision());
print({ type: "run", format: 3, revision: start, prefixes: ["orders/"] });

print({ type: "watch", id: 1, at_s: now(), key: "orders/", end: "orders0", start_revision: start + 1 });
const watcher = await client.watch().prefix("orders/").startRevision(String(start + 1)).create();
watcher.on("put", (kv) => print({ type: "events", id: 1, at_s: now(), events: [["put", pair(kv)]] }));
watcher.on("delete", (kv) => print({ type: "events", id: 1, at_s: now(), events: [["delete", pair(kv)]] }));
watcher.on("error", () => print({ type: "watch_end", id: 1, at_s: now(), reason: "error" }));

for (let number = 0; number < 100; number++) {
  const key = `orders/${number % 10}`;
  const value = randomUUID();
  await record(
    { type: "put", key, value },
    () => client.put(key).value(value).exec(),
    (response) => ({ revision: response.header.revision }),
  );
  await record(
    { type: "range", key },
    () => client.get(key).exec(),
    (response) => ({ revision: response.header.revision, results: [{ type: "ranged", kvs: response.kvs.map(pair) }] }),
  );
  await sleep(100);
}

await sleep(6000); // A watch counts as silent after five seconds.
watcher.removeAllListeners("put").removeAllListeners("delete");
print({ type: "end", at_s: now(), revision: await currentRevision() });
process.stdout.write("", () => process.exit()); // The watch would keep the process alive.

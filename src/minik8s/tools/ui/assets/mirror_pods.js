// Finds the component of this machine that a mirror pod shows. No DOM here.

import {isMirrorPod} from "./values.js";

/** The name of a pod's container → the kind of its component, as in cluster/processes/host_components.py. */
const KINDS = new Map(Object.entries({
  "kube-apiserver": "apiserver", "kube-controller-manager": "controllers", "kube-scheduler": "scheduler",
  "cloud-controller-manager": "cloud", "coredns": "dns", "metrics-server": "metrics", "kube-proxy": "proxy",
}));

/**
 * For example, kube-scheduler-1-node-0 shows scheduler-1. The result is "" for any other pod.
 * @param {import("./timeline.js").Timeline} timeline @param {import("./timeline.js").Value} pod @returns {string}
 */
export function componentShownBy(timeline, pod) {
  const container = pod.spec?.containers?.[0];
  if (!isMirrorPod(pod) || !container) return "";
  const member = /^minik8s store --name=(\S+)/.exec(container.command?.join(" ") ?? "");
  if (member) return member[1];
  const kind = KINDS.get(container.name);
  const node = pod.spec.nodeName ?? "";
  const isLocal = timeline.components.has(`kubelet-${node}`) || timeline.components.has("nodes");
  if (!kind || !isLocal) return "";
  const number = pod.metadata.name.slice(`${container.name}-`.length, -`-${node}`.length);
  const names = number ? [`${kind}-${number}`] : [`${kind}-${node}`, kind, `${kind}-0`];
  return names.find((name) => timeline.components.has(name)) ?? "";
}

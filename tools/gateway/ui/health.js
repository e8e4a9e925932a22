// The health banner: shows the most severe current problem and its remedy.
import { find, make, say } from "./dom.js";
import { writeText } from "./names.js";
import { clockTime } from "./times.js";

const FULL = 0.9; // Fraction of the lock table's capacity.

const count = (n, one, many) => `${n.toLocaleString()} ${n === 1 ? one : many}`;

const list = (texts) => (texts.length < 2 ? texts.join("") : `${texts.slice(0, -1).join(", ")} and ${texts.at(-1)}`);

const nameOf = (node) => `node ${node.node_id}`;
const withAddress = (node) => `${nameOf(node)} (${node.address})`;
const capital = (text) => text[0].toUpperCase() + text.slice(1);

function awayOf(cluster) {
  return (cluster?.nodes ?? []).filter((node) => !node.reachable);
}

function noMajority(cluster) {
  const away = awayOf(cluster);
  const heard = cluster.reason ? ` The gateway heard: ${cluster.reason}` : "";
  const start =
    away.length > 0
      ? `Start ${list(away.map(withAddress))}, or mend the network to ${away.length === 1 ? "it" : "them"}.`
      : `Start the nodes, or mend the network between them.${heard}`;
  return [
    "bad",
    "No majority of the nodes answers",
    `Until one does, nobody gets, renews or releases a lock, and this page stands still. ${start}`,
  ];
}

function nodesAway(cluster) {
  const voters = cluster.nodes.filter((node) => node.role === "voter");
  const spare = voters.filter((node) => node.reachable).length - Math.floor(voters.length / 2) - 1;
  const away = awayOf(cluster);
  const left = spare > 0 ? `${count(spare, "more node", "more nodes")} may fail` : "no other node may fail";
  return [
    "warn",
    `${capital(list(away.map(nameOf)))} ${away.length === 1 ? "is" : "are"} away`,
    `Locks work as always, and ${left}. Start ${list(away.map(withAddress))}; “holdfast status” says more.`,
  ];
}

// Return [severity, status, remedy, button action].
export function verdict({ link, cluster, slow, reading, n, asOf, refusal, unreadable }) {
  if (link === "lost")
    return [
      "bad",
      "The gateway can't be reached",
      `${asOf !== null ? `What you see is as of ${clockTime(asOf)}. ` : ""}` +
        "Look whether you are online and the gateway runs. This page tries again by itself.",
      "Try now",
    ];
  if (link === "cut")
    return [
      "warn",
      "The connection was cut",
      `${asOf !== null ? `What you see is as of ${clockTime(asOf)}. ` : ""}` +
        "This page connects again by itself. If it is cut again and again, a proxy limits the time of an answer: " +
        "raise that limit.",
      "Try now",
    ];
  if (link === "refused") return ["bad", "The gateway does not serve this page", refusal, "Try again"];
  if (cluster && !cluster.majority) return noMajority(cluster);
  if (cluster?.tables_differ)
    return [
      "bad",
      "The nodes' lock tables differ",
      "A damaged node may say that a lock is free. “holdfast status” names the " +
        "nodes: stop the one that differs from the others, and let it join anew.",
    ];
  if (awayOf(cluster).length > 0) return nodesAway(cluster);
  if (cluster?.holds_max > 0 && cluster.holds > FULL * cluster.holds_max)
    return [
      "warn",
      "The lock table is nearly full",
      `It has ${cluster.holds.toLocaleString()} of ${cluster.holds_max.toLocaleString()} ` +
        "holds, and refuses new ones beyond that. Look for a program that takes locks and never releases them.",
    ];
  if (slow)
    return [
      "warn",
      "Answers are slow",
      reading
        ? `${count(n, "lock", "locks")} so far. To read fewer, open the page with a folder, as in /ui#/jobs/.`
        : "What you see may be some seconds old. Your link or the gateway is busy.",
    ];
  if (link !== "live" || reading) return ["busy", "Reading the locks", ""];
  if (unreadable)
    return [
      "warn",
      "You may read none of the locks",
      `${count(cluster.locks, "lock is", "locks are")} held. To see them, your token's ` +
        "subject needs the verb “read” in the gateway's policy.",
    ];
  return ["good", "All is well", ""];
}

export function drawHealth(state, onAct) {
  const [tone, title, advice, act] = verdict(state);
  const box = find("health");
  if (box.dataset.tone !== tone) box.dataset.tone = tone;
  say(find("health-title"), title);
  writeText(find("health-advice"), advice);
  const button = find("health-act");
  button.hidden = !act;
  say(button, act ?? "");
  button.onclick = onAct;
  drawNodes(state.cluster, state.link === "live");
  return tone;
}

// Draw a status dot for each node, with a text alternative.
function drawNodes(cluster, live) {
  const place = find("nodes");
  const text = JSON.stringify([cluster?.nodes, cluster?.leader, live]);
  if (place.told === text) return;
  place.told = text;
  place.replaceChildren(
    ...(cluster?.nodes ?? []).map((node) => {
      const state = !live
        ? "not known"
        : !node.reachable
          ? "away"
          : !cluster.majority
            ? "answers"
            : node.node_id === cluster.leader
              ? "leads"
              : node.role === "voter"
                ? "follows"
                : node.role;
      return make(
        "li",
        {
          class: `node ${live ? (node.reachable ? "here" : "away") : ""}`,
          title: [node.address, node.version].filter(Boolean).join(", "),
        },
        make("span", { class: "dot", "aria-hidden": "true" }),
        `Node ${node.node_id} `,
        make("span", { class: "soft", text: state }),
      );
    }),
  );
}

/** Runs a share of the devices for lib/device-fleet.mjs. Each request gets the current status as its response. */
import { DEVICE_CLASSES, protocolOf } from './device.mjs';

// The devices share the cores with the servers, and every refused connection creates errors.
Error.stackTraceLimit = 0;

const devices = new Map();
const readyByPort = new Map();
/** The time at which each device that was ready lost its connection, and the total duration of the outages that have ended. */
const offlineSince = new Map();
let endedOutagesMs = 0;
const fleet = {
  ...JSON.parse(process.argv[2]),
  timeouts: 0,
  /** The IDs of the messages that arrived since the last status. */
  received: [],
  lastError: '',
  /** Returns the set of the devices that are ready on a node. */
  readyOn({ port }) {
    if (!readyByPort.has(port)) readyByPort.set(port, new Set());
    return readyByPort.get(port);
  },
  wentOffline(device) {
    offlineSince.set(device, performance.now());
  },
  cameOnline(device) {
    if (offlineSince.has(device)) endedOutagesMs += performance.now() - offlineSince.get(device);
    offlineSince.delete(device);
  },
  failed(text) {
    this.lastError = text.split('\r')[0];
  },
};

function connect(user) {
  if (!devices.has(user)) devices.set(user, new DEVICE_CLASSES[protocolOf(fleet.protocols, user)](fleet, user));
  devices.get(user).reconnect(0);
}

process.on('disconnect', () => process.exit());
process.on('message', ({ nodes, users }) => {
  fleet.nodes = nodes;
  for (const user of users) connect(user);
  const out = nodes.reduce((left, node) => left - fleet.readyOn(node).size, devices.size);
  const now = performance.now();
  const offlineMs = [...offlineSince.values()].reduce((sum, since) => sum + now - since, endedOutagesMs);
  const { timeouts, received, lastError } = fleet;
  process.send({ out, offlineMs, timeouts, received: received.splice(0), lastError });
});

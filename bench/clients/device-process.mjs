/** Runs a share of the devices for lib/device-fleet.mjs. Each request gets the current status as its response. */
import { DEVICE_CLASSES, protocolOf } from './device.mjs';

const devices = new Map();
const fleet = {
  ...JSON.parse(process.argv[2]),
  timeouts: 0,
  /** The IDs of the messages that arrived since the last status. */
  received: [],
  lastError: '',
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
  let out = 0;
  for (const { isReady, node } of devices.values())
    if (!isReady || !nodes.some(({ port }) => port === node.port)) out++;
  process.send({ out, timeouts: fleet.timeouts, received: fleet.received.splice(0), lastError: fleet.lastError });
});

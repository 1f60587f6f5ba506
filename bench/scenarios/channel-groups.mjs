/** The cost of counting usage by channel group: the workloads of `channels` and `campaign`, with and without the setting. */
import { CPU_AIM_ROUNDS, lower } from '../lib/measure.mjs';
import { startLumesh } from '../systems/lumesh.mjs';
import { CAMPAIGNS } from './campaign.mjs';
import { DELIVERY } from './delivery.mjs';

const WITHOUT_GROUPS = 'lumesh, without groups';
const AIM = { aim: { limit: 1.05, of: WITHOUT_GROUPS } };

/** Assigns a channel to one of 100 tenants by its last two digits. */
const withTenant = (channel) => `tenant${channel.slice(-2)}:${channel}`;

async function startWithTenants(nodes, settings) {
  const system = await startLumesh(nodes, settings);
  return {
    ...system,
    subscribe: (client, channel) => system.subscribe(client, withTenant(channel)),
    subscribeAll: (client, channels) => system.subscribeAll(client, channels.map(withTenant)),
    async publisher(...args) {
      const publisher = await system.publisher(...args);
      const { publish } = publisher;
      publisher.publish = (channel, payload) => publish(withTenant(channel), payload);
      return publisher;
    },
  };
}

const { campaign } = CAMPAIGNS;
const campaignWith = (channelGroups) => (variant) => campaign.systems[0].start({ ...variant, channelGroups });

export const CHANNEL_GROUPS = {
  'channels-groups': {
    title: 'One channel per user, counted by channel group',
    description: `${DELIVERY.channels.description} The channels belong to 100 groups.`,
    systems: [
      { name: 'lumesh', start: (nodes) => startWithTenants(nodes, { channelGroups: '["{group}:*"]' }) },
      { name: WITHOUT_GROUPS, start: (nodes) => startWithTenants(nodes, {}) },
    ],
    metrics: { 'us CPU/delivery': lower('CPU µs per message', AIM) },
    rounds: CPU_AIM_ROUNDS,
    run: DELIVERY.channels.run,
  },
  'campaign-groups': {
    title: 'A campaign, counted by channel group',
    description: `${campaign.description} The channels belong to one group. With a group per user, the groups far exceed the number of labels.`,
    systems: [
      { name: 'lumesh', start: campaignWith(['{group}:*']) },
      { name: WITHOUT_GROUPS, start: campaignWith(undefined) },
      { name: 'lumesh, a group per user', start: campaignWith(['user:{group}']) },
    ],
    metrics: {
      reached: campaign.metrics.reached,
      failedCalls: campaign.metrics.failedCalls,
      seconds: lower('Duration, seconds', AIM),
      cpu: lower('CPU µs per user', AIM),
    },
    rounds: CPU_AIM_ROUNDS,
    run: campaign.run,
  },
};

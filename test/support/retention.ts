/** Completes the settings of a test node with the limits that durable rules and stream listeners require. */
export function withRetention(settings) {
  const complete = (rule) => (rule.durable && !rule.map ? { size: 100, ttlSeconds: 300, ...rule } : rule);
  const servesStreams = settings.servers?.some(({ protocol }) => protocol === 'durable-streams');
  return {
    ...settings,
    ...(settings.history && { history: settings.history.map(complete) }),
    ...(servesStreams && { streams: { defaultTtlSeconds: 86_400, ...settings.streams } }),
  };
}

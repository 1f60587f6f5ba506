/** Options of a Centrifugo listener that take either a boolean or channel patterns. The adapter validates the patterns. */
export const CHANNEL_OPTIONS = [
  'delta',
  'cache_recovery',
  'auto_cache_recover',
  'force_push_join_leave',
  'allow_history_for_client',
  'allow_history_for_anonymous',
  'allow_presence_for_client',
  'allow_presence_for_anonymous',
] as const;

/** Explains why `lumesh migrate` leaves out a setting of Centrifugo 6, and tells such settings from unknown keys. */
import { type Message, message } from './centrifugo-messages.js';

const REASONS: readonly (readonly [RegExp, Message])[] = [
  [/^(engine|broker|map_broker|presence_manager|controller)\./, message('cluster')],
  [/\.subscription_type$/, message('subscriptionType')],
  [/\.map\.\w+_page_size$/, message('mapPageSize')],
  [/\.map\.(stream|meta)_ttl$/, message('mapTtl')],
  [/\.map_(clients|users)_presence_channel_prefix$/, message('mapPresence')],
  [/^admin\./, message('admin')],
  [/^consumers\./, message('consumers')],
  [/^websocket\.compression_level$/, message('compressionLevel')],
  [/decompressed_message_size_limit$/, message('decompressedSize')],
  [/^uni_websocket\.compression/, message('sharedCompression')],
  [/^(http_server|grpc_api)\.\w*tls/, message('tls')],
  [/^client\.pong_timeout$/, message('pingTiming')],
  [/^client\.token\.issuer_regex$/, message('claimRegex', 'iss')],
  [/^client\.token\.audience_regex$/, message('claimRegex', 'aud')],
  [/^channel\.user_(boundary|separator)$/, message('userLimitedSyntax')],
  [/^log\.file$/, message('logFile')],
  [/^node\.name$/, message('nodeName')],
  [/^shutdown\.timeout$/, message('shutdown')],
  [/^(http_server\.internal_(address|port)|grpc_api\.address)$/, message('apiAddress')],
  [/^grpc_api\.port$/, message('grpcDisabled')],
  [/^client\.subscription_token\./, message('subscriptionToken')],
  [/^((uni_)?(websocket|sse|http_stream)|emulation)\.handler_prefix$/, message('prefix')],
];

/** The remaining settings of Centrifugo, by group. Each name also stands for the settings below it. */
const OTHER_SETTINGS: Readonly<Record<string, string>> = {
  '': `proxies shared_poll sse http_stream webtransport uni_sse uni_http_stream uni_websocket uni_grpc emulation prometheus health
    swagger debug init opentelemetry graphite usage_stats node pid_file enable_unreleased_features`,
  'http_server.': 'http3 h2c_external',
  'http_api.': 'disabled error_mode external insecure handler_prefix',
  'grpc_api.': 'error_mode reflection max_receive_message_size',
  'websocket.': 'disabled read_buffer_size use_write_buffer_pool write_buffer_size write_timeout',
  'rpc.': 'proxy without_namespace namespaces ping namespace_boundary',
  'client.': `proxy.connect proxy.refresh disallow_anonymous_connection_tokens expired_close_delay expired_sub_close_delay
    stale_close_delay presence_update_interval channel_position_check_delay channel_position_max_time_lag
    connection_rate_limit connect_include_server_time history_max_publication_limit recovery_max_publication_limit
    insecure_skip_token_signature_verify user_id_http_header connect_code_to_unidirectional_disconnect
    subscribe_to_user_personal_channel.single_connection`,
  'client.token.': 'hmac_previous_secret_key_valid_until insecure_skip_jwks_endpoint_safety_check',
  'channel.': 'proxy max_length namespace_boundary',
  'channel.without_namespace.': `history_size history_ttl map shared_poll subscribe_proxy_enabled publish_proxy_enabled
    sub_refresh_proxy_enabled subscribe_stream_proxy_enabled subscribe_stream_proxy_name subscribe_stream_proxy_bidirectional`,
};
const OTHER_PREFIXES = Object.entries(OTHER_SETTINGS).flatMap(([group, names]) =>
  names.split(/\s+/).map((name) => `${group}${name}.`),
);

/** Returns undefined if the path is not a known setting. */
export function reasonToOmit(path: string): Message | undefined {
  const general = `${path.replace(/^channel\.namespaces\.\d+\./, 'channel.without_namespace.')}.`;
  const isKnown = OTHER_PREFIXES.some((prefix) => general.startsWith(prefix));
  return REASONS.find(([paths]) => paths.test(path))?.[1] ?? (isKnown ? message('noConversion') : undefined);
}

export function describeUnknown(path: string): Message {
  const isChannelOption = /^(channel\.)?(allow_\w+_for_\w+|history_(size|ttl)|presence|join_leave)$/.test(path);
  return message(isChannelOption ? 'misplaced' : 'unknownKey');
}

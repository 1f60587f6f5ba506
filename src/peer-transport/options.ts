/** Options and limits of the peer transport, and the grpc-js options derived from them. */
import type { ChannelOptions } from '@grpc/grpc-js';
import type { OutputThrottle } from '../core/ports.js';

/** Paths of the PEM files for mutual TLS. Either all three are set or all are empty. */
export interface TlsFiles {
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
}

export interface LinkLimits {
  /** Maximum size of a frame, unless a peer has a higher limit (batch-parts.ts). It must exceed the largest payload that can be published. */
  readonly maxFrameBytes: number;
  /** Maximum size of a batch of several frames. Larger batches would only use more memory at the receiver. */
  readonly maxBatchBytes: number;
  /** `send` returns false when this many bytes are queued on a lane. `drained` follows when a quarter remains. */
  readonly highWaterBytes: number;
  /** Timeout for authenticating both lanes, on either side. */
  readonly openMs: number;
  /** How long a closing link may take to flush its queued data. */
  readonly closeMs: number;
  /** The interval between keepalive pings, and the timeout for the response. */
  readonly keepaliveMs: number;
  /** Maximum number of incoming connections that have not authenticated yet. */
  readonly maxOpening: number;
  /** Flow control window of each lane. It should cover the bandwidth-delay product to the most distant peer. */
  readonly windowBytes: number;
}

export const DEFAULT_LIMITS: LinkLimits = {
  maxFrameBytes: 16 * 1024 * 1024,
  maxBatchBytes: 256 * 1024,
  highWaterBytes: 1024 * 1024,
  openMs: 5000,
  closeMs: 1000,
  keepaliveMs: 10_000,
  maxOpening: 256,
  windowBytes: 4 * 1024 * 1024,
};

export interface LinksOptions {
  readonly bind: string;
  /** 0 selects a free port, which `address()` returns. */
  readonly port: number;
  readonly clusterName: string;
  readonly secret: string;
  /** The previous secret during a rotation. It is used with peers that do not have the current one. */
  readonly previousSecret?: string;
  /** This node's ID, which is sent in the handshake. */
  readonly nodeId: string;
  readonly tls: TlsFiles;
  readonly limits?: Partial<LinkLimits>;
  /**
   * Delays messages from peers while client output is backed up. If this option is omitted, messages are not throttled.
   */
  readonly outflow?: OutputThrottle;
  /** Delays messages from peers by one event-loop iteration, so that they cannot overtake a subscribe request that arrived earlier. */
  readonly readClientsFirst?: boolean;
}

/** Room for batch framing, so that the largest frame fits within gRPC's message size limit. */
export const BATCH_OVERHEAD = 64;

/**
 * Returns the grpc-js options for both ends of a connection. Retries are disabled because they would buffer and resend
 * stream data. A 64 KiB buffer is enough to start a stream.
 */
export function grpcOptions(limits: LinkLimits): ChannelOptions {
  return {
    'grpc.max_receive_message_length': limits.maxFrameBytes + BATCH_OVERHEAD,
    'grpc.max_send_message_length': limits.maxFrameBytes + BATCH_OVERHEAD,
    'grpc.keepalive_time_ms': limits.keepaliveMs,
    'grpc.keepalive_timeout_ms': limits.keepaliveMs,
    'grpc.max_concurrent_streams': 4,
    'grpc-node.flow_control_window': limits.windowBytes,
    // Each lane gets its own connection.
    'grpc.use_local_subchannel_pool': 1,
    'grpc.enable_retries': 0,
    'grpc.per_rpc_retry_buffer_size': 65536,
    // Peers are dialed without an HTTP proxy, and DNS is queried only for addresses.
    'grpc.enable_http_proxy': 0,
    'grpc.service_config_disable_resolution': 1,
    'grpc.enable_channelz': 0,
  };
}

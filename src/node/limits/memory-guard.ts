/** Connects the container's memory use to the history, the listeners and the buffers of a node. */
import { MemoryPressure, SHRINK_HISTORY } from '../../flow-control/memory-pressure.js';
import { stalledSendQueues } from '../../net/send-queues.js';
import { openContainerMemory } from '../../runtime/container-memory.js';
import { memoryFor } from '../../runtime/memory.js';
import { setSharedInterval } from '../../runtime/timers.js';
import { timelineBytes } from '../activity/timeline/records.js';
import type { NodeComponents } from '../build.js';
import type { NodeOptions } from '../running-node.js';

const CHECK_INTERVAL_MS = 250;
/** The memory of a busy node without history and clients. */
const NODE_BYTES = 96 * 1024 * 1024;

/** Starts watching the memory. Returns a function that stops it. */
export function guardMemory(components: NodeComponents, options: NodeOptions): () => void {
  const { clock, log, metrics, mesh, listeners, unfinished, state } = components;
  const { processes = 1, memory = openContainerMemory(processes) } = options;
  warnOfLargeHistory(components, (memory?.read(0)?.limitBytes ?? memoryFor(1)) / processes);
  metrics.gauge('memory_pressure', () => state.memory?.step ?? 0);
  if (memory === null) return () => {};
  const pressure = new MemoryPressure({
    memory,
    clock,
    log,
    processes,
    isEmbedded: options.processes === undefined,
    clients: () => listeners.count(),
    historyBytes: () => mesh.history.allocatedBytes,
    limitHistory: (bytes) => mesh.history.shrinkTo(bytes),
    limitBuffers(bytes) {
      listeners.outbound.shrinkTo(bytes);
      unfinished.shrinkTo(bytes);
    },
  });
  const check = (): void => pressure.check();
  state.memory = pressure;
  listeners.hasMemory = (pending) => pressure.admitsClient(pending);
  listeners.outbound.onGrowth = check;
  listeners.outbound.kernelBacklogs = (limitBytes) =>
    (memory.socketBytes?.() ?? 0) > limitBytes ? listeners.backlogsIn(stalledSendQueues()) : null;
  unfinished.onGrowth = check;
  return setSharedInterval(CHECK_INTERVAL_MS, check);
}

function warnOfLargeHistory({ config: { historyBytes }, log }: NodeComponents, memoryBytes: number): void {
  const otherBytes = NODE_BYTES + timelineBytes(memoryBytes);
  const maxBytes = Math.floor(Math.max(memoryBytes / 4, SHRINK_HISTORY * memoryBytes - otherBytes));
  if (historyBytes > maxBytes)
    log.warn(`historyBytes does not fit into this node's memory; lower it to ${maxBytes} or less, or add memory`, {
      historyBytes,
      memoryBytes,
    });
}

/** Lets a scripted test delay or lose single frames, which blocking a whole lane cannot do. */
import type { Frame, FrameKind } from '../../../src/core/frames/index.js';
import { override } from '../../../src/sim/world/override.js';
import type { Stage } from './stage.js';

/** Withholds the frames of one kind that arrive at a node. `release` passes them on, and `discard` loses them. Both end the interception. */
export function intercept(stage: Stage, index: number, kind: FrameKind) {
  return interceptAt(stage.sim.time, stage.node(index), kind);
}

/** Like `intercept`, for a node of any stage. */
export function interceptAt(time: Stage['sim']['time'], node: ReturnType<Stage['node']>, kind: FrameKind) {
  const withheld: (() => void)[] = [];
  let isActive = true;
  const isWithheld = (frame: Frame): boolean => isActive && frame.kind === kind;
  override(node.mesh, 'received', (received) => (link, lane, frames) => {
    for (const frame of frames.filter(isWithheld)) withheld.push(() => received(link, lane, [frame]));
    const others = frames.filter((frame) => !isWithheld(frame));
    if (others.length > 0) received(link, lane, others);
  });
  const end = (): (() => void)[] => {
    if (withheld.length === 0) throw new Error(`the scenario sent no ${kind} frame to ${node.nodeId}`);
    isActive = false;
    return withheld;
  };
  return {
    hasFrames: (): boolean => withheld.length > 0,
    discard: (): void => void end(),
    release(): void {
      for (const deliver of end()) time.turn(node, deliver);
    },
  };
}

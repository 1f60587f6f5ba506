/**
 * Asks every node of the mesh one question, this one included, and gathers the answers: what people ask of the whole mesh
 * (channels, connections, members) goes this way. What question and answer hold is up to who asks. Reaching one connection is
 * client-router.ts.
 */
import type { RpcOutcome } from '../message.js';

/** The part of the mesh that this needs. */
export interface Surveyed {
  readonly nodeId: string;
  members(): readonly { readonly nodeId: string }[];
  request(nodeId: string, op: string, body: Uint8Array, done: (outcome: RpcOutcome) => void): void;
  handle(op: string, fn: (body: Uint8Array, reply: (ok: boolean, body: Uint8Array) => void) => void): void;
}

/** What each node said, by its id; null where it did not answer in time, or does not know the question. */
export type Answers<Answer> = ReadonlyMap<string, Answer | null>;

/** Asks `nodes` (all, when left out); `done` is called once, later, when each has answered or cannot be expected to, in their order. */
export function requestAll(
  mesh: Surveyed,
  op: string,
  question: Uint8Array,
  done: (outcomes: ReadonlyMap<string, RpcOutcome>) => void,
  nodes: readonly string[] = [mesh.nodeId, ...mesh.members().map(({ nodeId }) => nodeId)],
): void {
  const outcomes = new Map<string, RpcOutcome>();
  for (const nodeId of nodes) {
    mesh.request(nodeId, op, question, (outcome) => {
      outcomes.set(nodeId, outcome);
      if (outcomes.size === nodes.length) done(new Map(nodes.map((one) => [one, outcomes.get(one) as RpcOutcome])));
    });
  }
}

/** Returns what gathers the rows of all nodes; also makes this node answer with its `own`. */
export function gatherRows<Row>(
  mesh: Surveyed,
  op: string,
  own: () => readonly Row[],
): (done: (rows: Row[]) => void) => void {
  const survey = new ScatterGather<null, readonly Row[]>(mesh, op, (_, told) => told(own()));
  return (done) => survey.ask(null, (answers) => done([...answers.values()].flatMap((rows) => rows ?? [])));
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** What an answer says in JSON; null where there is none, or a node says it as this version does not. */
export function readAnswer(outcome: RpcOutcome): unknown {
  if (!outcome.ok) return null;
  try {
    return JSON.parse(decoder.decode(outcome.body));
  } catch {
    return null;
  }
}

/** A question in JSON that every node can answer about itself. */
export class ScatterGather<Question, Answer> {
  /** `answer` says what this node has to say, through `told`, once, at once or later. */
  constructor(
    private readonly mesh: Surveyed,
    private readonly op: string,
    answer: (question: Question, told: (answer: Answer) => void) => void,
  ) {
    mesh.handle(op, (body, reply) =>
      answer(JSON.parse(decoder.decode(body)) as Question, (told) => reply(true, encoder.encode(JSON.stringify(told)))),
    );
  }

  /** `node`: asks only that one. */
  ask(question: Question, done: (answers: Answers<Answer>) => void, node?: string): void {
    const body = encoder.encode(JSON.stringify(question));
    const told = (outcomes: ReadonlyMap<string, RpcOutcome>): void =>
      done(new Map([...outcomes].map(([nodeId, outcome]) => [nodeId, readAnswer(outcome) as Answer | null])));
    requestAll(this.mesh, this.op, body, told, node === undefined ? undefined : [node]);
  }
}

/**
 * Sends one request to every node, including this one, and gathers the responses. The admin API uses this for
 * cluster-wide queries.
 */

import type { RpcOutcome } from '../message.js';
import { readAnswer } from '../peers/json-requests.js';

/** The subset of the mesh that scatter-gather needs. */
export interface Surveyed {
  readonly nodeId: string;
  members(): readonly { readonly nodeId: string }[];
  request(nodeId: string, op: string, body: Uint8Array, done: (outcome: RpcOutcome) => void): void;
  handle(op: string, fn: (body: Uint8Array, reply: (ok: boolean, body: Uint8Array) => void) => void): void;
}

/** Responses by node ID. The value is null if the node timed out or does not support the request. */
export type Answers<Answer> = ReadonlyMap<string, Answer | null>;

/**
 * Sends a request to `nodes`, by default all of them. Calls `done` once, asynchronously, with the outcomes in the order
 * of `nodes`.
 */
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

/** Registers a handler that returns this node's rows, and returns a function that gathers the rows of all nodes. */
export function queryRows<Row>(
  mesh: Surveyed,
  op: string,
  own: () => readonly Row[],
): (params: unknown, done: (rows: Row[]) => void) => void {
  const survey = new ScatterGather<null, readonly Row[]>(mesh, op, (_, told) => told(own()));
  return (_, done) => survey.ask(null, (answers) => done([...answers.values()].flatMap((rows) => rows ?? [])));
}

const encoder = new TextEncoder();
const decoder = new TextDecoder();

/** A cluster-wide JSON request that each node handles for itself. */
export class ScatterGather<Question, Answer> {
  /** Registers the local handler, which must respond exactly once, synchronously or later. */
  constructor(
    private readonly mesh: Surveyed,
    private readonly op: string,
    answer: (question: Question, told: (answer: Answer) => void) => void,
  ) {
    mesh.handle(op, (body, reply) =>
      answer(JSON.parse(decoder.decode(body)) as Question, (told) => reply(true, encoder.encode(JSON.stringify(told)))),
    );
  }

  /** Sends the request to all nodes, or only to `node` if it is given. */
  ask(question: Question, done: (answers: Answers<Answer>) => void, node?: string): void {
    const body = encoder.encode(JSON.stringify(question));
    const told = (outcomes: ReadonlyMap<string, RpcOutcome>): void =>
      done(new Map([...outcomes].map(([nodeId, outcome]) => [nodeId, readAnswer(outcome) as Answer | null])));
    requestAll(this.mesh, this.op, body, told, node === undefined ? undefined : [node]);
  }
}

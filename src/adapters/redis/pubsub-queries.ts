/**
 * What PUBSUB asks of the whole mesh: every node's adapter answers for its node. Questions and answers are JSON; channels go by the
 * mesh's names, patterns as the bytes that clients wrote (base64).
 */
import { isPatternName } from '../../core/pattern.js';
import { forEachBatched } from '../../runtime/for-each-batched.js';
import { bytesOf } from './channel-escaping.js';
import type { Mesh } from './deps.js';
import { Glob } from './glob.js';
import type { SubscriptionCounts } from './subscription-counts.js';

/** Channels and patterns that one node lists. */
const MAX_LISTED = 100_000;

type Question =
  | { readonly of: 'channels' | 'shards'; readonly pattern: string | null }
  | { readonly of: 'subscribers' | 'shard_subscribers'; readonly names: readonly string[] }
  | { readonly of: 'patterns' };

type Answer =
  | { readonly names: readonly string[] }
  | { readonly counts: readonly number[] }
  | { readonly error: string };

/** An error in words, or what was asked for. */
export type Done<T> = (error: string | null, result: T) => void;

export class PubSubQueries {
  constructor(
    private readonly mesh: Mesh,
    private readonly registry: SubscriptionCounts,
  ) {
    mesh.onQuestion((question, reply) =>
      this.answer(JSON.parse(Buffer.from(question).toString()) as Question, (answer) => reply(encode(answer))),
    );
  }

  /** Channels with a subscriber anywhere, by the mesh's names; those of the pattern, where there is one. */
  channels(shard: boolean, pattern: Buffer | null, done: Done<readonly string[]>): void {
    const question = { of: shard ? 'shards' : 'channels', pattern: pattern?.toString('base64') ?? null } as const;
    this.askAll(question, (error, answers) => done(error, namesOf(answers)));
  }

  /** Subscribers of each channel, in the whole mesh; those to patterns do not count. */
  subscribers(shard: boolean, names: readonly string[], done: Done<readonly number[]>): void {
    this.askAll({ of: shard ? 'shard_subscribers' : 'subscribers', names }, (error, answers) => {
      const sums = names.map((_, i) =>
        answers.reduce((sum, answer) => sum + ('counts' in answer ? (answer.counts[i] ?? 0) : 0), 0),
      );
      done(error, sums);
    });
  }

  /** How many different patterns the clients of all adapters are subscribed to. */
  patterns(done: Done<number>): void {
    this.askAll({ of: 'patterns' }, (error, answers) => done(error, namesOf(answers).length));
  }

  private askAll(question: Question, done: Done<readonly Answer[]>): void {
    this.mesh.askAll(encode(question), (error, bodies) => {
      const answers = bodies.map((body) => JSON.parse(Buffer.from(body).toString()) as Answer);
      const failed = answers.find((answer) => 'error' in answer) as { error: string } | undefined;
      done(error ?? failed?.error ?? null, answers);
    });
  }

  private answer(question: Question, told: (answer: Answer) => void): void {
    switch (question.of) {
      case 'subscribers':
        return told({ counts: question.names.map((name) => this.mesh.subscribersOf(name)) });
      case 'shard_subscribers':
        return told({ counts: question.names.map((name) => this.registry.shards.get(name) ?? 0) });
      case 'patterns':
        return told(
          listed(
            [...this.registry.patterns.keys()].map((pattern) => Buffer.from(pattern, 'latin1').toString('base64')),
          ),
        );
      case 'shards':
        return findMatching(this.registry.shards.keys(), question.pattern, told);
      case 'channels':
        return findMatching(channelNames(this.mesh), question.pattern, told);
      default:
        return told({ error: 'a node of the mesh does not know this question: it is of another version' });
    }
  }
}

function* channelNames(mesh: Mesh): Iterable<string> {
  for (const [name] of mesh.subscriberCounts()) if (!isPatternName(name)) yield name;
}

/** So many steps of patterns are taken in one turn, some milliseconds: with one name it may be as many as both are long, multiplied. */
const STEPS_AT_ONCE = 1_000_000;
const LONGEST_NAME = 1024;

function findMatching(names: Iterable<string>, pattern: string | null, told: (answer: Answer) => void): void {
  const bytes = Buffer.from(pattern ?? '', 'base64');
  const glob = pattern === null ? null : new Glob(bytes);
  const atOnce = Math.ceil(STEPS_AT_ONCE / LONGEST_NAME / Math.max(1, Math.min(bytes.length, LONGEST_NAME)));
  const found: string[] = [];
  const look = (name: string): void => {
    if (glob === null || glob.matches(bytesOf(name))) found.push(name);
  };
  forEachBatched(names, look, () => told(listed(found)), atOnce);
}

function listed(names: readonly string[]): Answer {
  if (names.length <= MAX_LISTED) return { names };
  return { error: `a node has ${names.length} of them, more than ${MAX_LISTED}: name a narrower pattern` };
}

function namesOf(answers: readonly Answer[]): string[] {
  return [...new Set(answers.flatMap((answer) => ('names' in answer ? answer.names : [])))];
}

function encode(value: unknown): Uint8Array {
  return Buffer.from(JSON.stringify(value));
}

/**
 * Applies the `live` settings of a changed configuration to a running node, and lists the changes that need a restart.
 */
import { isDeepStrictEqual } from 'node:util';
import type { z } from 'zod';
import { isArray, isObject, unwrap } from '../reference/introspection.js';
import { type Config, schema } from '../schema.js';
import type { SettingDoc } from '../sections/fields.js';
import { type ConfigViolation, crossValidate } from '../validation/cross-validation.js';

/**
 * Copies the live settings of `after` into `running`, which the node's components read. A section such as `access` or
 * `cluster` is left unchanged if its new values would conflict with settings that need a restart. Returns those
 * violations.
 */
export function applyReloadable(running: Config, after: Config): ConfigViolation[] {
  const refused: ConfigViolation[] = [];
  for (const [group, type] of Object.entries(schema.shape)) {
    const candidate = structuredClone(running);
    applyLive(type, group, candidate, after);
    const violations = isDeepStrictEqual(candidate, running) ? [] : crossValidate(candidate);
    if (violations.length === 0) applyLive(type, group, running, after);
    refused.push(...violations);
  }
  return refused;
}

/** Keys that identify list items, such as Redis servers, webhooks and listeners, regardless of their order. */
const IDENTITY_KEYS = ['name', 'url', 'port', 'protocol'];

function applyLive(type: z.ZodType, key: string, into: Tree, from: Tree): void {
  if (isLive(type)) {
    if (into[key] !== from[key]) into[key] = from[key];
    return;
  }
  const node = unwrap(type);
  if (isObject(node)) applyGroup(node, into[key] as Tree, from[key] as Tree);
  else if (isArray(node)) {
    const item = unwrap(node.element as z.ZodType);
    if (!isObject(item)) return;
    const ids = IDENTITY_KEYS.filter((one) => one in item.shape);
    if (ids.length === 0) return;
    const others = from[key] as Tree[];
    for (const [i, own] of (into[key] as Tree[]).entries()) {
      // Several listeners can have port 0, so the item at the same index is preferred.
      const same = [others[i], ...others].find((other) => ids.every((id) => other?.[id] === own[id]));
      if (same !== undefined) applyGroup(item, own, same);
    }
  }
}

function applyGroup(group: z.ZodObject, into: Tree, from: Tree): void {
  for (const [key, child] of Object.entries(group.shape)) applyLive(child as z.ZodType, key, into, from);
}

/**
 * Returns the paths of changed settings that are not live, such as `lua.cpuLimitMs`. If a list's length changed,
 * returns the list's path.
 */
export function settingsNeedingRestart(before: Config, after: Config): string[] {
  const found: string[] = [];
  compare(schema, '', before, after, found, (type) => !isLive(type));
  return found;
}

/** Returns the paths of all changed settings. */
export function differences(before: Config, after: Config): string[] {
  const found: string[] = [];
  compare(schema, '', before, after, found, () => true);
  return found;
}

type SettingFilter = (type: z.ZodType) => boolean;

function compare(
  type: z.ZodType,
  path: string,
  before: unknown,
  after: unknown,
  into: string[],
  include: SettingFilter,
): void {
  if (!include(type)) return;
  const node = unwrap(type);
  // An optional group, such as the `map` of a history rule, can be missing on either side.
  if (isObject(node) && before !== undefined && after !== undefined) {
    for (const [key, child] of Object.entries(node.shape)) {
      const at = path === '' ? key : `${path}.${key}`;
      compare(child as z.ZodType, at, (before as Tree)[key], (after as Tree)[key], into, include);
    }
  } else if (isArray(node) && isObject(unwrap(node.element as z.ZodType)) && sameLength(before, after)) {
    for (const [i, item] of (before as unknown[]).entries()) {
      compare(node.element as z.ZodType, `${path}.${i}`, item, (after as unknown[])[i], into, include);
    }
  } else if (JSON.stringify(before) !== JSON.stringify(after)) into.push(path);
}

type Tree = Record<string, unknown>;

function isLive(type: z.ZodType): boolean {
  return (type.meta() as Partial<SettingDoc> | undefined)?.live === true;
}

function sameLength(before: unknown, after: unknown): boolean {
  return Array.isArray(before) && Array.isArray(after) && before.length === after.length;
}

/** The scenarios for all advice of `lumesh migrate`. A key is the name of the advice, optionally followed by a comma and a variant. */
import { CHANNEL_ADVICE } from './channel-advice.js';
import type { AdviceName } from './migration.js';
import type { Scenario } from './scenario.js';
import { SERVER_ADVICE } from './server-advice.js';

export const ADVICE_SCENARIOS: Readonly<Record<string, Scenario>> = { ...SERVER_ADVICE, ...CHANNEL_ADVICE };

export const adviceOf = (key: string): AdviceName => key.split(',')[0] as AdviceName;

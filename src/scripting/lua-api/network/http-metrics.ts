/** The metrics of `mix.http.request`. They have no label for the URL, because a script can request any number of them. */
import type { Meter } from '../../../core/ports.js';
import { LuaApiError } from '../module.js';
import { type HttpResponse, HttpTimeout } from './http-client.js';

const RESULTS = ['2xx', '3xx', '4xx', '5xx', 'other', 'timeout', 'error'];

function resultOf(outcome: HttpResponse | LuaApiError): string {
  if (outcome instanceof LuaApiError) return outcome instanceof HttpTimeout ? 'timeout' : 'error';
  const statusClass = `${Math.floor(outcome.status / 100)}xx`;
  return RESULTS.includes(statusClass) ? statusClass : 'other';
}

/** Returns a function that records a finished request. */
export function httpMetrics(meter: Meter): (outcome: HttpResponse | LuaApiError, ms: number) => void {
  // Start the counters at 0, or Prometheus would miss their first increase.
  for (const result of RESULTS) meter.count('lua_http_requests_total', 0, result);
  return (outcome, ms) => {
    meter.count('lua_http_requests_total', 1, resultOf(outcome));
    meter.observe('lua_http_request_seconds', ms / 1000);
  };
}

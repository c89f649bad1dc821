// Calls to the documented HTTP API. The token lives as long as the browser tab.
/** @import { Session } from 'api' */

const tokenKey = 'tidemark.token';
const readTimeoutMs = 20_000;

export const hasToken = () => sessionStorage.getItem(tokenKey) !== null;

/** Stores or removes the token, and reloads so that nothing of the last user remains. @param {string | null} token */
export function switchToken(token) {
  if (token === null) sessionStorage.removeItem(tokenKey);
  else sessionStorage.setItem(tokenKey, token);
  location.reload();
}

export class ApiError extends Error {
  /** @param {number} status 0 if there was no response @param {string} message */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/** @param {unknown} error */
export const messageOf = (error) => (error instanceof Error ? error.message : String(error));

/** A template tag that URL-encodes its values. @param {TemplateStringsArray} parts @param {...(string | number)} values */
export const url = (parts, ...values) => String.raw(parts, ...values.map(encodeURIComponent));

/** @param {string} path below /api/v1/ @param {RequestInit} [init] */
export async function request(path, init) {
  const token = sessionStorage.getItem(tokenKey);
  const response = await fetch(`api/v1/${path}`, { ...init, headers: token ? { Authorization: `Bearer ${token}` } : {} }).catch(() => {
    throw new ApiError(0, 'The node is not responding.');
  });
  if (!response.ok) {
    const problem = await response.json().catch(() => ({}));
    throw new ApiError(response.status, problem.error ?? `HTTP ${response.status}`);
  }
  return response;
}

/** @template T @param {string} path @returns {Promise<T>} */
export const get = async (path) => (await request(path, { signal: AbortSignal.timeout(readTimeoutMs) })).json();

/** @template T @param {string} path @param {object} [body] @param {string} [method] @returns {Promise<T>} */
export const send = async (path, body, method = 'POST') => (await request(path, { method, body: JSON.stringify(body) })).json();

/** @template T @typedef {{ items: (T & { node: number })[], missing: string[] }} Gathered */

/**
 * Merges a list that each node keeps for itself. `missing` says which nodes are left out, and why.
 * @template T @param {Session} session @param {string} path @param {string} [field] @returns {Promise<Gathered<T>>}
 */
export async function gather(session, path, field = 'items') {
  const results = await Promise.allSettled(session.nodes.map(async (node) => {
    /** @type {Record<string, T[]>} */
    const response = await get(`${path}${path.includes('?') ? '&' : '?'}on=${node}`);
    return response[field].map((item) => ({ ...item, node }));
  }));
  const failed = results.filter((r) => r.status === 'rejected');
  if (failed.length > 0 && failed.length === results.length) throw failed[0].reason;
  return { items: results.flatMap((r) => (r.status === 'fulfilled' ? r.value : [])), missing: failed.map((r) => messageOf(r.reason)) };
}

/** Reads a response line by line; leaving the loop cancels it. @param {Response} response */
export async function* lines(response) {
  if (!response.body) return;
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  try {
    for (let rest = '', chunk = await reader.read(); !chunk.done; chunk = await reader.read()) {
      const parts = (rest + chunk.value).split('\n');
      rest = parts.pop() ?? '';
      yield* parts;
    }
  } finally {
    await reader.cancel();
  }
}

import { useEffect, useState } from './lib/hooks.js';

/** @template T @typedef {{ data?: T, error?: unknown, at: number, stale: boolean }} Polled */

/** How long past its interval data still counts as current while a request hangs. */
const graceMs = 7000;

/** A slow request is followed by a longer pause, up to this, so that a page cannot keep a node busy. */
const slowPauseMs = 4000;

/**
 * Loads data now, when `key` changes, and `everyMs` after each result. After a failure the last data stays, marked stale.
 * @template T @param {() => Promise<T>} load @param {number} everyMs Infinity loads once @param {unknown} [key] @returns {Polled<T>}
 */
export function usePoll(load, everyMs, key) {
  const [state, setState] = useState(/** @type {Polled<T>} */ ({ at: 0, stale: false }));
  const [latest] = useState({ load });
  latest.load = load;
  useEffect(() => {
    let active = true;
    let timer = 0;
    const round = async () => {
      const began = Date.now();
      try {
        const data = await latest.load();
        if (active) setState({ data, at: Date.now(), stale: false });
      } catch (error) {
        if (active) setState((s) => ({ ...s, error, stale: true }));
      }
      if (active && everyMs < Infinity) timer = setTimeout(round, Math.max(everyMs, Math.min(2 * (Date.now() - began), slowPauseMs)));
    };
    const watchdog = setInterval(() => setState((s) => (!s.stale && s.at > 0 && Date.now() - s.at > everyMs + graceMs ? { ...s, stale: true } : s)), 1000);
    round();
    return () => {
      active = false;
      clearTimeout(timer);
      clearInterval(watchdog);
    };
  }, [everyMs, key]);
  return state;
}

/** The time, updated every second. */
export function useNow() {
  const [, tick] = useState(0);
  useEffect(() => {
    const timer = setInterval(() => tick((n) => n + 1), 1000);
    return () => clearInterval(timer);
  }, []);
  return Date.now();
}

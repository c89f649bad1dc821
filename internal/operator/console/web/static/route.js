// Every view is a link of the form #/view?name=value.
import { useEffect, useState } from './lib/hooks.js';

/** @typedef {{ session: import('api').Session, mirror: string, query: URLSearchParams }} ViewProps */

export function currentRoute() {
  const [, view, query] = /^#?\/?([^?]*)\??(.*)$/.exec(location.hash) ?? [];
  return { view: view || 'overview', query: new URLSearchParams(query) };
}

/** A link that keeps the selected mirror. @param {string} view @param {Record<string, string | number | undefined>} [values] */
export function href(view, values) {
  const entries = Object.entries({ mirror: currentRoute().query.get('mirror') ?? undefined, ...values });
  const query = new URLSearchParams(entries.filter(([, v]) => v !== undefined && v !== '').map(([k, v]) => [k, String(v)])).toString();
  return `#/${view}${query && '?'}${query}`;
}

/** Records a value in the address without navigating. @param {string} name @param {string} value */
export function remember(name, value) {
  const { view, query } = currentRoute();
  history.replaceState(null, '', href(view, { ...Object.fromEntries(query), [name]: value }));
}

/** `visit` counts navigations. */
export function useRoute() {
  const [route, setRoute] = useState({ ...currentRoute(), visit: 0 });
  useEffect(() => {
    const update = () => setRoute((r) => ({ ...currentRoute(), visit: r.visit + 1 }));
    addEventListener('hashchange', update);
    return () => removeEventListener('hashchange', update);
  }, []);
  return route;
}

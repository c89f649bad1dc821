// Run by BenchmarkScreens, which provides the nodes. It prints the seconds from the opening of each page until it is drawn, as JSON.
import assert from 'node:assert/strict';
import { openConsole } from './harness.js';

const [url, ...views] = process.argv.slice(2);
const cleanups = [];
const page = await openConsole({ after: (cleanup) => cleanups.push(cleanup) }, url);

async function secondsFor(view) {
  await page.goto('about:blank');
  const began = performance.now();
  await page.goto(`${url}#/${view}`);
  await page.locator('main:has(*):not(:has(.loading))').waitFor();
  await page.evaluate('new Promise((drawn) => requestAnimationFrame(() => setTimeout(drawn)))');
  const seconds = (performance.now() - began) / 1000;
  assert.doesNotMatch(await page.innerText('main'), /Cannot load this view|Page not found/, view);
  return seconds;
}

try {
  const times = {};
  for (const view of views) times[view] = [await secondsFor(view), await secondsFor(view), await secondsFor(view)];
  assert.deepEqual(page.faults, []);
  process.stdout.write(JSON.stringify(times));
} finally {
  await Promise.all(cleanups.map((cleanup) => cleanup()));
}

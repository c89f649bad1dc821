import assert from 'node:assert/strict';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import test from 'node:test';
import { directory, finish, openConsole, startNode } from './harness.js';

test('the archive card shows the error of the bucket, and then how far the archive reaches', async (t) => {
  const bucket = join(directory, '<b>mount');
  const source = await startNode(t);
  const standby = await startNode(t, '--set', `archive.url=file://${bucket}`, '--set', 'archive.interval.ms=500');
  await finish('tidemark', ['topic', 'create', 'orders', '--bootstrap', source.kafka]);
  await finish('tidemark', ['mirror', 'create', 'standby', '--source', source.kafka, '--api', standby.url]);
  const page = await openConsole(t, standby.url);
  const item = (text) => page.locator('.card', { has: page.getByRole('heading', { name: 'Archive' }) }).getByRole('listitem').filter({ hasText: text });

  assert.match(await item('<b>mount').innerText(), /warn[^]*no restore point yet[^]*no such file or directory[^]*check archive\.url/i);
  await item('').scrollIntoViewIfNeeded();
  await page.shot('archive-failing');

  mkdirSync(bucket);
  await page.view('restore');
  await item(/pass.*the archive reaches from \d{4}-.* to \d{4}-/).scrollIntoViewIfNeeded();
  await page.shot('archive-reach');
  assert.deepEqual(page.faults, []);
});

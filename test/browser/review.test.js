import assert from 'node:assert/strict';
import test from 'node:test';
import { finish, openConsole, startAsKafka, startNode } from './harness.js';

test('the overview leads to the review, and is not green until that has ended', async (t) => {
  const kafka = await startAsKafka(t);
  const standby = await startNode(t, '--set', 'mirror.watch.source.ms=200', '--set', 'mirror.metadata.refresh.ms=500');
  const operate = (...args) => finish('tidemark', [...args, '--api', standby.url]);
  const write = (site, lines) => finish('kcat', ['-b', site.kafka, '-P', '-t', 'customers', '-p', '0', '-K', '='], lines);
  await finish('tidemark', ['topic', 'create', 'customers', '--bootstrap', kafka.kafka]);
  await write(kafka, 'ada={"city":"London"}\n');
  await operate('mirror', 'create', 'standby', '--source', kafka.kafka);
  await operate('mirror', 'wait', 'standby');
  const page = await openConsole(t, standby.url);
  await page.view('review');
  await page.see('No record is waiting.');
  await operate('mirror', 'failover', 'standby', '--yes');
  await write(kafka, 'ada={"city":"Paris"}\nbob=<b>Berlin</b>\n');
  await write(standby, 'ada={"city":"Rome"}\n');
  await operate('mirror', 'return', 'standby', '--rebuild', 'customers', '--no-deliver', '--yes');
  await operate('mirror', 'wait', 'standby');

  await page.view('overview');
  await page.see('2 records of customers waiting for your review');
  assert.equal(await page.locator('.hero.warn').count(), 1);
  await page.shot('review-overview');
  await page.follow('Review the waiting records');
  await page.see('The keys of 1 have changed since.');
  const cells = (key) => page.getByRole('row', { name: key }).getByRole('cell').allInnerTexts();
  assert.deepEqual(await cells('ada'), ['ada', '{"city":"Paris"}', '{"city":"Rome"}']);
  assert.deepEqual(await cells('bob'), ['bob', '<b>Berlin</b>', 'None']);
  await page.see('These rows are samples');
  await page.see(/Read \d+ s ago/);
  await page.see('--any-order');
  await page.see('--only TOPIC');
  await page.shot('review');

  await operate('mirror', 'failover', 'standby', '--yes');
  await page.view('review');
  await page.see('The keys of 1 have changed since.');
  assert.deepEqual(await cells('ada'), ['ada', '{"city":"Paris"}', '{"city":"Rome"}']);
  await operate('mirror', 'return', 'standby', '--copy-only', '--no-deliver', '--yes');
  await page.view('operations');
  await page.follow('Review the waiting records');
  await page.see('The keys of 1 have changed since.');
  await operate('mirror', 'return', 'standby', '--yes');
  await operate('mirror', 'wait', 'standby');

  await operate('vault', 'purge', '--return', 'standby', '--yes');
  await page.view('review');
  await page.see('No record is waiting.');
  await page.view('overview');
  await page.locator('.hero.pass').waitFor();
  assert.deepEqual(page.faults, []);
});

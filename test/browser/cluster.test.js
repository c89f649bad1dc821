import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'node:test';
import { directory, kcat, openConsole, perform, startNode, tidemark } from './harness.js';

const markup = '<img src=x onerror=alert(1)>';
const group = `${markup}/..?&#\u202e`;
const records = (prefix, n) => Array.from({ length: n }, (_, i) => `${prefix} ${i}\n`).join('');

function token(name) {
  const made = { file: join(directory, name), value: randomUUID() };
  writeFileSync(made.file, made.value, { mode: 0o600 });
  return made;
}

test('three nodes with tokens, through one of them', async (t) => {
  const [admin, reader] = [token('admin'), token('reader')];
  const source = await startNode(t);
  const nodes = [];
  for (const id of ['1', '2', '3']) {
    nodes.push(await startNode(t, '--node-id', id, '--set', `http.token.file=${admin.file}`, '--set', `http.read.token.file=${reader.file}`, ...id > 1 ? ['--join', nodes[0].http] : []));
  }
  const mirror = (...args) => tidemark('mirror', ...args, '--api', nodes[0].url, '--token-file', admin.file);
  const page = await openConsole(t, nodes[0].url);
  const signIn = async (value) => {
    await page.getByLabel('Token').fill(value);
    await page.push('Sign in');
  };
  await signIn('wrong');
  await page.see('rejected this token');
  await page.shot('sign-in');
  await signIn(admin.value);
  await page.see('No mirror yet');
  await page.shot('empty');

  tidemark('topic', 'create', 'orders', '--partitions', '3', '--bootstrap', source.kafka);
  const write = (node, prefix, n) => ['0', '1', '2'].forEach((p) => kcat(node, ['-P', '-t', 'orders', '-p', p], records(prefix, n)));
  write(source, 'shared', 90);
  kcat(source, ['-G', group, '-X', 'auto.offset.reset=earliest', '-e', 'orders']);
  write(source, 'unread', 10);
  mirror('create', 'standby', '--source', source.kafka, '-c', 'mirror.replication.factor=3');
  mirror('wait', 'standby');

  await t.test('brokers, topics and groups', async () => {
    await page.view('brokers');
    await page.see(nodes[2].kafka);
    await page.shot('brokers');
    await page.view('topics');
    await page.see('Read-only');
    await page.shot('topics');
    await page.follow('orders');
    await page.see('retention.ms');
    assert.equal(await page.getByRole('cell', { name: '100', exact: true }).count(), 3);
    await page.shot('topic');
    await page.view('groups');
    await page.getByRole('cell', { name: '30', exact: true }).waitFor();
    await page.shot('groups');
    await page.follow(`${markup}/..?&#\\u202e`);
    await page.see('orders-2');
    await page.shot('group');
  });

  await t.test('history shows where the logs diverge', async () => {
    await page.view('operations?op=failover');
    await perform(page, { preview: 'a failover loses nothing', result: /3 of 3 partitions writable/, shot: 'failover' });
    write(source, 'late', 5);
    write(nodes[0], markup, 60);
    for (const partition of [0, 1, 2]) {
      await page.view(`history?topic=orders&partition=${partition}`);
      await page.see('The logs diverge at offset 100');
      const bars = await page.locator('.bar:not(.timeline)').evaluateAll((all) => all.map((bar) => bar.title.replace(/^Epoch \d+/, 'Epoch')));
      assert.deepEqual(bars, ['Epoch: offsets 0–104', 'Epoch: offsets 0–99', 'Epoch: offsets 100–159', 'Would truncate 60 records: offsets 100–159']);
    }
    await page.shot('history');
    await page.view('operations?op=failback');
    await page.getByLabel('Roll back').check();
    await perform(page, { preview: 'moves 180 records', result: /a mirror again/, shot: 'failback' });
    await page.view('events');
    await page.see('PROMOTED');
    await page.shot('events');
    await page.view('vault');
    await page.see('9 of 9');
    await page.shot('vault');
  });

  const openEntry = async (node) => {
    await page.view('vault?entries=orders-0');
    await page.locator(`a[href$="node=${node}"]`).click();
    await page.see('Below the high watermark');
  };

  await t.test('view, export and replay another node’s entry', async () => {
    await openEntry(2);
    await page.see(`${markup} 49`);
    await page.push('Later records');
    await page.see(`${markup} 59`);
    assert.equal(await page.locator('main img').count(), 0);
    await page.shot('entry');
    const [download] = await Promise.all([page.waitForEvent('download'), page.push('Export JSON lines')]);
    assert.equal(readFileSync(await download.path(), 'utf8').trim().split('\n').map((line) => `${JSON.parse(line).value}\n`).join(''), records(markup, 60));
    await page.push('Preview');
    await page.see('mirrored or internal');
    tidemark('topic', 'create', 'recovered', '--partitions', '3', '--bootstrap', nodes[0].kafka);
    await page.getByLabel('Topic', { exact: true }).fill('recovered');
    for (const partition of ['0', '1', '2']) { // one on each node
      assert.equal(kcat(nodes[0], ['-C', '-e', '-t', 'recovered', '-p', partition]), '');
      await page.getByLabel('Partition', { exact: true }).fill(partition);
      await perform(page, { word: 'recovered', preview: 'appends 60 records', result: /60 records written/, shot: 'replay' });
      await page.push('Close');
      assert.equal(kcat(nodes[0], ['-C', '-e', '-t', 'recovered', '-p', partition]), records(markup, 60));
    }
    await openEntry(3); // another replica's copy of the same records
    await page.getByLabel('Topic', { exact: true }).fill('recovered');
    for (const partition of ['0', '1', '2']) {
      await page.getByLabel('Partition', { exact: true }).fill(partition);
      await page.push('Preview');
      await page.see('There is nothing to write');
      await page.push('Back');
    }
  });

  await t.test('the read-only token sees no records and changes nothing', async () => {
    await page.push('Sign out');
    await signIn(reader.value);
    await page.see('Sign out');
    await openEntry(2);
    await page.see('needs the admin token');
    const id = encodeURIComponent(new URLSearchParams(page.url().split('?')[1]).get('id'));
    for (const [method, path] of [['GET', `vault/${id}/export?format=json&on=2`], ['POST', `vault/${id}/replay`], ['POST', 'mirrors/standby/failover?on=2']]) {
      assert.equal((await fetch(`${nodes[0].url}api/v1/${path}`, { method, headers: { Authorization: `Bearer ${reader.value}` } })).status, 403, path);
    }
    await page.view('operations?op=failover');
    await page.see('Operations need the admin token');
  });

  await t.test('a lost source and a lost node are reported', async () => {
    await source.stop();
    await page.view('history?topic=orders&partition=0');
    await page.see('history is unavailable');
    await nodes[2].stop();
    await page.view('vault');
    await page.see('node 3 cannot be reached');
    await page.view('overview');
    await page.see('The source has been unavailable');
    await page.see('1 broker down');
    await page.shot('overview-outage');
  });
  assert.deepEqual(page.faults, []);
});

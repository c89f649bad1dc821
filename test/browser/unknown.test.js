import assert from 'node:assert/strict';
import test from 'node:test';
import { finish, openConsole, perform, startAsKafka, startNode } from './harness.js';

const records = (n, size = 1) => `${'x'.repeat(size)}\n`.repeat(n);

test('what has not been measured just now is neither zero nor green', async (t) => {
  const kafka = await startAsKafka(t);
  const standby = await startNode(t, '--set', 'mirror.watch.source.ms=200', '--set', 'mirror.metadata.refresh.ms=500', '--set', 'mirror.retry.backoff.max.ms=500');
  const mirror = (operation, ...args) => finish('tidemark', ['mirror', operation, 'standby', ...args, '--api', standby.url]);
  const write = (topic, lines) => finish('kcat', ['-b', kafka.kafka, '-P', '-t', topic, '-p', '0', '-X', 'batch.size=10000'], lines);
  await finish('tidemark', ['topic', 'create', 'clicks', '--partitions', '11', '--bootstrap', kafka.kafka]);
  await finish('tidemark', ['topic', 'create', 'orders', '--bootstrap', kafka.kafka]);
  await write('orders', records(100));
  await mirror('create', '--source', kafka.kafka, '-c', 'mirror.partition.fetch.bytes=20000');
  await mirror('wait');
  const page = await openConsole(t, standby.url);
  const confirm = async () => {
    await page.getByLabel('to confirm').fill('standby');
    await page.getByLabel('to confirm').press('Enter');
    return page.locator('.result').innerText();
  };

  await t.test('a paused mirror', async () => {
    await page.view('topics');
    await page.seeRow(/^orders In sync Read-only standby 0 /);
    await mirror('pause');
    await write('orders', records(9));
    await page.seeRow(/^orders Lag unknown Read-only standby unknown /);
    await page.follow('orders');
    await page.seeRow(/^orders-0 PAUSED unknown /);
    await page.view('overview');
    await page.seeRow(/^clicks-0 PAUSED 0 when last seen 0 unknown /);
    await page.locator('.card', { hasText: /^Lag/ }).locator('.figure', { hasText: /^unknown \(0 records .* ago\)/ }).waitFor();
    await page.shot('unknown-paused');
    await page.follow('Fail over…');
    await page.push('Preview');
    await page.see('resume the mirror and let it catch up');
    await mirror('resume');
    await mirror('wait');
  });

  await t.test('a source that comes back during the preview', async () => {
    kafka.setDown(true);
    await page.view('overview');
    await page.see('The source has been unavailable');
    await page.follow('Fail over…');
    await page.push('Preview');
    await page.getByLabel('to confirm').waitFor();
    kafka.setDown(false);
    await page.see(/out of date.*Ready for a failover/);
    assert.doesNotMatch(await page.locator('.card').first().innerText(), /unavailable/);
    await page.shot('unknown-preview');
    assert.match(await confirm(), /out of date, and nothing was changed/);
    assert.match(await mirror('status'), /Ready for a failover/);
  });

  await t.test('a lagging partition', async () => {
    await mirror('alter', '-c', 'mirror.throttle.bytes.per.second=2000', '--yes');
    await write('orders', records(3000, 1000));
    await page.view('topics');
    await page.seeRow(/^orders Behind the source Read-only standby 2,\d{3} /);
    await page.shot('unknown-topics');
    await page.follow('orders');
    await page.seeRow(/^orders-0 MIRRORING 2,\d{3} /);

    kafka.setDown(true);
    await page.view('overview');
    await page.see('The source has been unavailable');
    await page.follow('Fail over…');
    await perform(page, { preview: 'makes 12 partitions writable', result: /12 of 12 partitions writable/, shot: 'unknown-failover' });
    await page.view('overview');
    assert.match(await page.locator('table[aria-label=partitions] tbody tr').first().innerText(), /^orders-0\s.*\s2,\d{3} or more\s/s);
    await page.seeRow(/^clicks-0 Failed over 0 when last seen 0 unknown /);
    await page.shot('unknown-failed-over');
    kafka.setDown(false);
    await page.seeRow(/^clicks-0 Failed over 0 0 0 /);
  });

  assert.deepEqual(page.faults, []);
});

import assert from 'node:assert/strict';
import { spawn } from 'node:child_process';
import test from 'node:test';
import { finish, openConsole, perform, startAsKafka, startNode } from './harness.js';

const group = '<b>late</b>';

// Kafka has ten records that the standby lacks, of which a group has read four, and five that it has.
async function standbyWithoutOldRecords(t) {
  const kafka = await startAsKafka(t);
  const standby = await startNode(t, '--set', 'mirror.metadata.refresh.ms=500');
  const mirror = (operation, ...args) => finish('tidemark', ['mirror', operation, 'standby', ...args, '--api', standby.url]);
  const atKafka = (args, input) => finish('kcat', ['-b', kafka.kafka, '-q', ...args], input);
  const write = (text) => atKafka(['-P', '-t', 'orders'], text);
  await finish('tidemark', ['topic', 'create', 'orders', '--bootstrap', kafka.kafka]);
  await write('old\n'.repeat(10));
  await atKafka(['-G', group, '-c', '4', '-X', 'auto.offset.reset=earliest', 'orders']);
  await mirror('create', '--source', kafka.kafka, '-c', 'mirror.start.position=latest');
  await mirror('wait');
  await write('good\n'.repeat(5));
  await mirror('wait');
  const page = await openConsole(t, standby.url);
  return { standby, mirror, page, write, read: () => atKafka(['-C', '-e', '-t', 'orders']), changes: page.getByRole('table', { name: 'changes at Kafka' }) };
}

// Previews until the history has recorded the standby's five records, and returns that time.
async function recordedTime(standby) {
  for (const deadline = Date.now() + 45_000; ;) {
    const response = await fetch(`${standby.url}api/v1/mirrors/standby/restores`, {
      method: 'POST', headers: { 'Content-Type': 'application/json' }, body: JSON.stringify({ at: '1s', prefix: 'old.', dryRun: true }),
    });
    const plan = await response.json();
    if (plan.topics?.[0]?.partitions[0].end === 15) return new Date(plan.at).toISOString();
    assert.ok(Date.now() < deadline, JSON.stringify(plan));
    await new Promise((resolve) => setTimeout(resolve, 200));
  }
}

async function acceptOlderRecords(page, shot) {
  await page.see('is blocked.');
  assert.equal(await page.getByLabel('to confirm').count(), 0);
  assert.ok(await page.getByRole('button', { name: 'Preview again' }).isDisabled());
  await page.getByLabel('Accept older-records for orders').check();
  await page.shot(shot);
}

test('a harmful restore is accepted by name, and finished', async (t) => {
  const { standby, page, write, read, changes } = await standbyWithoutOldRecords(t);
  const at = await recordedTime(standby);
  await write('bad\n'.repeat(2));
  await page.view(`restore?how=replace&topic=orders&at=${at}`);
  await page.push('Preview');
  await acceptOlderRecords(page, 'harm-restore-blocked');
  await page.unfold();
  assert.match(await changes.innerText(), /loses up to 10 records, which are older[^]*group "<b>late<\/b>" skips up to 6 records[^]*loses up to 2 records, which are newer/);
  await page.push('Preview again');
  await page.see('You accept older-records:orders.');

  await page.push('Back'); // forgets the acceptance
  await page.push('Preview');
  await acceptOlderRecords(page, 'harm-restore-blocked');
  assert.equal(await read(), `${'old\n'.repeat(10)}${'good\n'.repeat(5)}bad\nbad\n`);
  await perform(page, { button: 'Preview again', preview: 'You accept older-records', result: /The source is restored[^]*still off for orders/, shot: 'harm-restore' });
  assert.equal(await read(), 'good\n'.repeat(5));

  await page.follow('Finish the restore…');
  await page.see('Finish the restore once the applications');
  await perform(page, { preview: 'retention.ms: -1 -> 604800000', result: /Finished the restore of 1 topic/, shot: 'harm-finish' });
  await page.getByText('still off for orders').waitFor({ state: 'detached' });
  await page.push('Close');
  await page.push('Preview');
  await page.see('no restored topic is waiting');

  const aborted = { phase: 'aborted', copied: 0, verified: 0, total: 5, partitions: [], incomplete: ['orders'] };
  await page.route(/source-restore(\/abort)?$/, (route) => route.fulfill({ json: aborted }));
  await page.view('restore?abort=yes');
  await perform(page, { preview: 'are put back where that is possible', result: /not as they were before: orders/, shot: 'harm-abort' });
  assert.equal(await page.locator('.result .notice.fail').count(), 1);
  assert.deepEqual(page.faults, []);
});

test('a harmful return is accepted by name, and the overview names the client that stays', async (t) => {
  const { standby, mirror, page, read, changes } = await standbyWithoutOldRecords(t);
  await mirror('failover', '--yes');
  const producer = spawn('kcat', ['-b', standby.kafka, '-P', '-t', 'orders', '-X', 'client.id=<i>stays</i>'], { stdio: ['pipe', 'ignore', 'ignore'] });
  t.after(() => producer.kill('SIGKILL'));
  producer.stdin.write(`new\n${'x'.repeat(1 << 16)}`); // kcat reads whole blocks, and the second line never ends
  assert.equal(await finish('kcat', ['-b', standby.kafka, '-q', '-C', '-t', 'orders', '-o', '15', '-c', '1']), 'new\n');

  await page.view('operations?op=return');
  await page.getByText('More options').click();
  await page.getByLabel('Rebuild:').fill('orders');
  await page.getByLabel('Accept:').fill('everything');
  await page.push('Preview');
  await page.see('cannot accept "everything"');
  await page.getByLabel('Accept:').fill('');
  await page.push('Preview');
  await acceptOlderRecords(page, 'harm-return-blocked');
  await page.unfold();
  assert.match(await changes.innerText(), /loses up to 10 records, which are older/);
  await page.see('including 10 empty records');
  await perform(page, { button: 'Preview again', preview: 'You accept older-records:orders.', result: /clients have not left/, shot: 'harm-return' });
  assert.equal(await read(), `${'good\n'.repeat(5)}new\n`);

  await page.follow('See which ones remain');
  const banner = page.locator('.hero.fail').filter({ hasText: 'clients have not left this cluster' });
  assert.match(await banner.innerText(), /<i>stays<\/i> at /);
  await page.shot('situation-stranded');
  producer.kill('SIGKILL');
  await banner.waitFor({ state: 'detached' });
  assert.deepEqual(page.faults, []);
});

import assert from 'node:assert/strict';
import test from 'node:test';
import { finish, openConsole, perform, startAsKafka, startNode } from './harness.js';

const records = (n, size = 1) => `${'x'.repeat(size)}\n`.repeat(n);

test('the console and the CLI lead with the same situation through a round trip', async (t) => {
  const kafka = await startAsKafka(t);
  const standby = await startNode(t, '--set', 'mirror.watch.source.ms=200', '--set', 'mirror.metadata.refresh.ms=500', '--set', 'mirror.retry.backoff.max.ms=500');
  const mirror = (operation, ...args) => finish('tidemark', ['mirror', operation, 'standby', ...args, '--api', standby.url]);
  const topic = (site, ...args) => finish('tidemark', ['topic', ...args, '--bootstrap', site.kafka, ...args[0] === 'delete' ? ['--yes'] : []]);
  const write = (site, name, lines) => finish('kcat', ['-b', site.kafka, '-P', '-t', name, '-p', '0', '-X', 'batch.size=10000'], lines);
  await topic(kafka, 'create', 'orders', '--partitions', '40');
  await topic(kafka, 'create', 'clicks');
  await topic(kafka, 'create', 'scratch');
  await write(kafka, 'orders', records(100));
  await mirror('create', '--source', kafka.kafka, '-c', 'mirror.rpo.ms=1000', '-c', 'mirror.partition.fetch.bytes=20000');
  await mirror('wait');
  const page = await openConsole(t, standby.url);

  // Waits for a headline, and checks the buttons and that the CLI gives the same advice.
  const compare = async (name, headline, buttons) => {
    await page.view('overview');
    await page.locator('.headline').filter({ hasText: headline }).waitFor().catch(async () => assert.fail(await page.innerText('main')));
    await page.locator('.figure').first().waitFor();
    await page.shot(`situation-${name}`);
    assert.deepEqual(await page.locator('.hero .button').allInnerTexts(), buttons);
    const printed = await mirror('status');
    if (process.env.SCREENSHOTS) t.diagnostic(printed);
    const words = (text) => text.replace(/[\d\s]+/g, ' ').trim();
    assert.match(printed, headline);
    assert.ok(words(printed).includes(words(await page.locator('.advice dd').nth(1).innerText())), printed);
    const withoutWaysBack = printed.replace(/^Back:[^]*?(?=^Verdict:)/m, '');
    assert.ok(withoutWaysBack.split('\n').length < 40, printed);
  };
  // The two are read at different times. A source that has just come back can still count as silent until its next ping.
  const shows = async (...expected) => {
    for (const deadline = Date.now() + 30_000; ;) {
      try {
        return await compare(...expected);
      } catch (error) {
        if (Date.now() > deadline) throw error;
      }
    }
  };
  const standbyButtons = ['Run a drill', 'Fail over…', 'Switch over…'];
  await shows('healthy', /Ready for a failover: mirroring 42 partitions/, standbyButtons);

  await mirror('alter', '-c', 'mirror.throttle.bytes.per.second=20000', '--yes');
  await write(kafka, 'scratch', records(3000, 1000));
  await shows('lagging', /Mirroring is \d+ s behind/, standbyButtons);
  await mirror('alter', '--unset', 'mirror.throttle.bytes.per.second', '--yes');
  await mirror('wait');

  await mirror('pause');
  await write(kafka, 'orders', records(70));
  await write(kafka, 'clicks', records(8));
  kafka.setDown(true);
  await mirror('resume');
  await shows('source-down', /The source has been unavailable/, ['Fail over…', 'Run a drill']);
  // The relay drops each connection, which arrives as a reset if the request came first, and otherwise as a close.
  const overview = await page.innerText('main');
  assert.equal(overview.split('\n').filter((line) => /can't be reached|closed the connection|connection refused/.test(line)).length, 1, overview);
  await page.follow('Fail over…');
  await perform(page, { preview: 'makes 42 partitions writable', result: new RegExp(`42 of 42 partitions writable[^]*${standby.kafka}`), shot: 'night-failover' });

  await write(standby, 'orders', records(20));
  await write(standby, 'clicks', records(5));
  await topic(standby, 'delete', 'scratch');
  await shows('failed-over', /Failed over: 41 partitions are writable here/, ['Return to a new Kafka…']);
  await page.see('25 records');
  assert.equal(await page.locator('.badge.fail').count(), 0);

  kafka.setDown(false);
  await shows('source-back', /up to 78 records exist only at Kafka/, ['Return to Kafka…', 'Undo the failover…', 'Fence Kafka…']);
  assert.deepEqual((await page.getByRole('row', { name: 'orders-0 ' }).getByRole('cell').allInnerTexts()).slice(2, 5), ['170', '120', '70']);

  await page.follow('Return to Kafka…');
  await page.getByLabel('Client properties').fill('security.protocol=\\u12');
  await page.push('Preview');
  await page.see('client properties:1:');
  await page.getByLabel('Client properties').fill('! the writer\nsecurity.protocol : PLAIN\\\n  TEXT\n');
  await page.getByLabel('do not cut over').check();
  await page.shot('night-return-options');
  await perform(page, { preview: 'which were deleted here: scratch', result: /caught up/, shot: 'night-return' });
  await shows('returning', /the copy has caught up/, ['Cut over…', 'Abort…']);

  await write(kafka, 'orders', 'stray\n');
  await shows('halted', /The return to Kafka at \S+ has halted/, ['Abort…']);
  await page.see('RETURN_INTERFERENCE');
  await page.follow('Abort…');
  await perform(page, { preview: 'restores Kafka', result: /is aborted/, shot: 'night-abort' });

  await page.view('operations?op=return');
  await page.getByText('More options').click();
  await page.getByLabel('Rebuild:').fill('orders');
  await page.getByLabel('do not cut over').check();
  await perform(page, { preview: 'deletes and recreates orders', result: /caught up/, shot: 'night-rebuild' });
  await page.view('overview');
  await page.follow('Cut over…');
  await perform(page, { preview: 'become read-only', result: /Kafka is now the primary/, shot: 'night-cutover' });
  await mirror('wait');
  await shows('standby-again', /Kafka at \S+ is the primary, and this cluster is its standby/, ['Review the waiting records', ...standbyButtons]);

  // The return has delivered the stray record, and the 70 that the aborted return had saved.
  assert.equal(await finish('kcat', ['-b', kafka.kafka, '-C', '-e', '-q', '-t', 'orders', '-p', '0']), `${records(190)}stray\n`);
  await page.see('of orders waiting for your review');
  assert.deepEqual(page.faults, []);
});

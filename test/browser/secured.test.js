import assert from 'node:assert/strict';
import test from 'node:test';
import { openConsole, perform } from './harness.js';
import { startSecuredSource, startSecuredStandby } from './secured.js';

const records = (n, value = 'x') => `key=${value}\n`.repeat(n);
const incomplete = 'Unknown: none was found, but the report is incomplete.';

test('two incidents on three secured nodes', async (t) => {
  const kafka = await startSecuredSource(t);
  const standby = await startSecuredStandby(t, 'mirror.watch.source.ms=500', 'mirror.metadata.refresh.ms=1000', 'mirror.retry.backoff.max.ms=500');
  const mirror = (operation, ...args) => standby.operate('mirror', operation, 'standby', ...args);
  const write = (site, partition, lines) => site.kcat(['-P', '-t', 'orders', '-p', String(partition), '-K', '=', '-X', 'batch.size=10000'], lines);
  await kafka.admin('topic', 'create', 'clicks', '--partitions', '9');
  await kafka.admin('topic', 'create', 'orders', '--partitions', '3');
  for (const partition of [0, 1, 2]) await write(kafka, partition, records(100));
  await mirror('create', '--source', kafka.kafka, '--source-config', kafka.mirrorConfig, '-c', 'mirror.partition.fetch.bytes=20000');
  await mirror('wait');

  // The console's node is not the controller, and the controller is the node that fails.
  const { controller } = JSON.parse(await standby.operate('cluster', 'status', '-o', 'json'));
  const lost = standby.nodes.find((node) => node.id === controller);
  const [here, third] = standby.nodes.filter((node) => node !== lost);
  const page = await openConsole(t, here.url);
  const signIn = async (token) => {
    await page.getByLabel('Token').fill(token);
    await page.push('Sign in');
    await page.see('Sign out');
  };
  const switchTo = async (token) => {
    await page.push('Sign out');
    await signIn(token);
  };
  const card = (title) => page.locator('.card', { has: page.getByRole('heading', { name: title, exact: true }) });
  const seeIn = (title, text) => card(title).getByText(text).first().waitFor().catch(async () => assert.fail(`no ${text} under ${title} in:\n${await page.innerText('main')}`));
  const failOver = async (preview, shot) => {
    kafka.setDown(true);
    await page.view('overview');
    await page.see('The source has been unavailable');
    await page.follow('Fail over…');
    await perform(page, { preview, result: /12 of 12 partitions writable/, shot });
  };
  const cells = () => page.getByRole('table', { name: 'samples of orders' }).getByRole('cell').allInnerTexts();

  await t.test('the read token sees every node through one of them', async () => {
    await signIn(standby.tokens.read);
    await page.see('Ready for a failover: mirroring 12 partitions');
    await seeIn('Last drill', 'None on record.');
    assert.equal(await page.locator('.hero .button').count(), 0);
    await page.shot('secured-overview');
    await page.view('brokers');
    for (const node of standby.nodes) await page.seeRow(new RegExp(`^${node.id} .*Up SASL_SSL://${node.kafka}`));
    await page.see('Every partition has a leader.');
    await page.view('topics');
    await page.seeRow(/^orders In sync Read-only standby 0 3 3 [\d.]+ KiB/);
    await page.view('vault');
    await page.see('The vault is empty.');
    await page.view('operations');
    await page.see('Operations need the admin token');
  });

  await t.test('a paused mirror', async () => {
    await mirror('pause');
    await page.view('partitions');
    for (const partition of [0, 1, 2]) await page.seeRow(new RegExp(`^orders-${partition} PAUSED 100 when last seen 100 unknown `));
    await write(kafka, 0, records(9));
    await page.view('topics');
    await page.seeRow(/^orders Lag unknown Read-only standby unknown /);
    await page.follow('orders');
    await page.seeRow(/^orders-0 PAUSED unknown /);
    await page.follow('orders-0');
    await page.see('up to 9 records behind the source');
    await switchTo(standby.tokens.admin);
    await page.view('overview');
    await seeIn('Lag', /^unknown \(0 records .* ago\)/);
    await page.shot('secured-paused');
    await page.follow('Fail over…');
    await page.push('Preview');
    await page.see('resume the mirror and let it catch up');
    await mirror('resume');
    await mirror('wait');
  });

  // A node that has crashed stays registered for some seconds. Failing its requests makes that state last.
  await t.test('a node that is registered but does not respond', async (t) => {
    const isForwarded = (url) => url.searchParams.get('on') === String(lost.id);
    await page.route(isForwarded, (route) => route.fulfill({ status: 502, json: { error: `node ${lost.id} cannot be reached: connection refused` } }));
    t.after(() => page.unroute(isForwarded));
    await page.view('brokers');
    await page.seeRow(new RegExp(`^${lost.id} .*Not responding SASL_SSL`));
    await seeIn('Partitions without a leader', incomplete);
    await page.shot('secured-silent');
  });

  await t.test('a chart has a gap where the responding nodes did not lead all partitions', async () => {
    const sample = { everyMs: 5000, lossMs: 100, lagRecords: 0, bytesPerSecond: 0, writtenPerSecond: 7, readPerSecond: 0 };
    const samples = [{ ...sample, at: 5000, mirroring: 8 }, { ...sample, at: 10_000, mirroring: 12 }];
    const points = await page.evaluate(`import('./static/views/trends.js').then((m) => m.combine(${JSON.stringify(samples)}, 1, 12))`);
    assert.deepEqual(points.map((p) => [p.loss, p.lag, p.rate, p.written, p.read]), [[null, null, null, 7, null], [100, 0, 0, 7, null]]);
  });

  await t.test('a lagging partition', async () => {
    await mirror('alter', '-c', 'mirror.throttle.bytes.per.second=2000', '--yes');
    await write(kafka, 2, records(3000, 'x'.repeat(1000)));
    await page.view('topics');
    await page.seeRow(/^orders Behind the source Read-only standby 2,\d{3} /);
    await page.view('overview');
    await page.locator('table[aria-label=partitions] tbody tr').first().filter({ hasText: /^orders-2MIRRORING3,100/ }).waitFor();
    await page.shot('secured-lagging');
  });

  await t.test('a node that is down', async () => {
    await lost.stop();
    await page.view('overview');
    await page.see('1 broker down');
    await seeIn('Last drill', incomplete);
    await page.shot('secured-node-down');
    await page.view('brokers');
    await page.seeRow(new RegExp(`^${lost.id} Down`));
    await page.see('Every partition has a leader.');
    await page.view('topics');
    await page.seeRow(/^orders 3 under-replicated Read-only standby 2,\d{3} /);
    for (const view of ['vault', 'groups', 'history?topic=orders&partition=2', 'restore']) {
      await page.view(view);
      await page.see(incomplete);
    }
  });

  await t.test('a failover without that node', async () => {
    await failOver(new RegExp(`node ${lost.id} is down`), 'secured-failover');
    await write(standby, 2, records(1, 'newer'));
    await page.view('overview');
    await page.seeRow(/^orders-2 Failed over 3,100 when last seen [\d,]+ [\d,]+ or more /);
    await page.seeRow(/^clicks-0 Failed over 0 when last seen 0 unknown /);
    await seeIn('Read by clients', /^unknown$/);
    await page.shot('secured-failed-over');
    await page.view('clients');
    await seeIn('Producers', incomplete);
  });

  await t.test('a return and its review', async () => {
    await lost.startAgain();
    kafka.setDown(false);
    await page.view('overview');
    await page.see(/up to \d+ records exist only at Kafka/);
    await page.follow('Return to Kafka…');
    await page.push('Preview');
    await page.see('User:mirror lacks permissions at Kafka');
    await page.push('Back');
    await page.getByLabel('Client properties').fill(kafka.properties);
    await page.getByText('More options').click();
    await page.getByLabel('Rebuild:').fill('orders');
    await page.getByLabel('Leave the unmirrored records').check();
    await perform(page, { preview: 'deletes and recreates orders', result: /Kafka is now the primary/, shot: 'secured-return' });
    await mirror('alter', '--unset', 'mirror.throttle.bytes.per.second', '--yes');
    await mirror('wait');
    await page.view('overview');
    await page.follow('Review the waiting records');
    await page.see(/The keys of \d+ have changed since/);
    assert.equal((await cells()).at(-1), 'newer');
    await page.shot('secured-review');
    await switchTo(standby.tokens.read);
    await page.see('Comparing the records with newer ones needs the admin token.');
    await page.seeRow(/^orders 0 [1-9][\d,]+ /);
    assert.deepEqual(await cells(), []);
    await switchTo(standby.tokens.admin);
  });

  await t.test('a second failover keeps the waiting records in view', async () => {
    await failOver(/records of orders waiting for your review/, 'secured-second-failover');
    await page.view('overview');
    await page.see(/An earlier return or restore has left up to \d+ records of orders/);
    await page.shot('secured-second-incident');
    await page.follow('Review the waiting records');
    await page.see(/The keys of \d+ have changed since/);
    assert.equal((await cells()).at(-1), 'newer');
  });

  // Without a quorum, the node's metadata stays as it was while all was well.
  await t.test('a node that has lost the quorum', async () => {
    await page.view('topics');
    await page.seeRow(/^clicks In sync /);
    await Promise.all([lost.stop(), third.stop()]);
    await page.see(`Node ${here.id} is not ready`);
    await page.seeRow(/^clicks Unknown /);
    assert.deepEqual(await page.locator('.pass').allInnerTexts(), []);
    await page.shot('secured-no-quorum-topics');
    await page.view('overview');
    await seeIn('Clients', 'unknown number of producers');
    await page.shot('secured-no-quorum');
  });
  assert.deepEqual(page.faults, []);
});

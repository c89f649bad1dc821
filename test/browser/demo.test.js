import assert from 'node:assert/strict';
import { join } from 'node:path';
import test from 'node:test';
import { directory, kcat, openConsole, perform, run } from './harness.js';

test('a newcomer clicks through the demo', async (t) => {
  const demo = run(t, 'demo', '--dir', join(directory, 'demo'));
  const [, source, standby, url] = await demo.printed(/source +Kafka (\S+),.*\n +standby +Kafka (\S+), console (\S+)\n/);
  const page = await openConsole(t, url);

  await t.test('a mistake is undone', async () => {
    await page.see('A destructive change was copied');
    await page.shot('situation-mistake');
    await page.follow('Open the history');
    await page.locator('.timeaxis .span').click();
    await page.locator('.timeaxis .chosen').waitFor({ state: 'attached' });
    await page.getByRole('link', { name: /UTC, orders-gzip: / }).click();
    await page.waitForFunction(() => [...document.querySelectorAll('input')].some((input) => input.value === 'orders-gzip'));
    await page.see('Reaches back');
    await page.shot('restore-history');
    const records = (kafka, topic) => kcat({ kafka }, ['-C', '-e', '-t', topic, '-f', '.']).length;
    assert.equal(records(source, 'orders-gzip'), 0);
    await perform(page, { preview: 'creates 1 topic here', result: /Restored 1 topic/, shot: 'restore-copy' });
    assert.equal(records(standby, 'old.orders-gzip'), 3000);
    await page.follow('Replace at the source');
    await page.see('recreate them as they were');
    await perform(page, { preview: 'deletes and recreates orders-gzip', result: /The source is restored/, shot: 'restore-replace' });
    assert.equal(records(source, 'orders-gzip'), 3000);
    await page.follow('Discard…');
    await page.see('Delete a restored copy');
    await perform(page, { word: 'old.', preview: 'deleted with it', result: /The copy is deleted/, shot: 'restore-discard' });
    await page.getByRole('link', { name: 'Copy here' }).click();
    await page.getByLabel('Time').fill('48h');
    await page.push('Preview');
    await page.getByRole('alert').waitFor();
    await page.view('overview');
    await page.see('Ready for a failover');
  });

  await t.test('drill and verify', async () => {
    await page.follow('Run a drill');
    await page.getByLabel('Name').fill('first');
    await perform(page, { preview: 'named drill.first.*', result: /The fork accepts writes/, shot: 'drill' });
    await page.follow('Delete…');
    await page.see('Delete drill first');
    await perform(page, { word: 'first', preview: 'deleted with it', result: /The drill is deleted/, shot: 'drill-delete' });
    await page.view('operations?op=verify');
    await perform(page, { preview: 'reads 17 partitions', result: /17 partitions equal the source/, shot: 'verify' });
  });

  await t.test('search, shortcuts and links', async () => {
    await page.view('overview');
    await page.see('Ready for a failover');
    await page.keyboard.press('/');
    await page.getByRole('combobox', { name: 'Search' }).fill('bill');
    await page.getByRole('option', { name: 'billing Group', exact: true }).waitFor();
    await page.shot('search');
    await page.keyboard.press('Enter');
    await page.see('orders-zstd-2');
    await page.keyboard.type('gp');
    await page.see('Select a partition');
    await page.getByLabel('Filter partitions').fill('elect');
    await page.reload();
    await page.see('1 of 17');
    await page.follow('election-0');
    await page.see('10 records of epoch');
    await page.shot('history-unclean');
    await page.view('topic?name=nope');
    await page.see('topic "nope": not found');
  });

  await t.test('another site’s name for the node gets nothing', async () => {
    const other = await page.context().browser().newPage();
    await other.goto(`${url.replace('127.0.0.1', 'other.test')}healthz`);
    const statusOf = (path, method) => other.evaluate(([path, method]) => fetch(path, { method }).then((r) => r.status), [path, method]);
    assert.deepEqual([await statusOf('/api/v1/mirrors', 'GET'), await statusOf('/api/v1/mirrors/standby/failover', 'POST')], [403, 403]);
    await other.close();
  });

  await t.test('overview', async () => {
    await page.view('overview');
    await page.see('Ready for a failover');
    await page.see(/\d KiB\/s/);
    assert.equal(await page.locator('canvas').count(), 3);
    await page.see('Last verification');
    assert.equal(await page.getByText('None on record').count(), 0);
    await page.shot('overview');
    await page.getByLabel('Theme').selectOption('Dark');
    await page.reload();
    await page.see('Last drill');
    assert.equal(await page.evaluate(() => getComputedStyle(document.body).colorScheme), 'dark');
    await page.shot('overview-dark');
    await page.setViewportSize({ width: 390, height: 860 });
    await page.waitForFunction(() => document.documentElement.scrollWidth <= 390);
    await page.shot('overview-phone');
    await page.setViewportSize({ width: 1360, height: 860 });
  });

  await t.test('a failover at the log ends names the groups at risk', async () => {
    await page.route('**/summary', async (route) => {
      const json = await (await route.fetch()).json();
      json.status.transactionalGroups = [{ group: '<b>ledger</b>', topics: ['orders'] }];
      await route.fulfill({ json });
    });
    await page.view('operations?op=failover');
    assert.ok(!await page.getByLabel('at the log ends').isChecked());
    await page.getByLabel('at the log ends').check();
    await page.push('Preview');
    await page.see('may repeat or skip records: <b>ledger</b>');
    await page.unrouteAll({ behavior: 'wait' });
  });

  await t.test('a running client continues after a failover, which is then undone', async () => {
    demo.pressEnter();
    await page.view('overview');
    await page.see('The source has been unavailable');
    await page.follow('Fail over…');
    await perform(page, { preview: 'makes 17 partitions writable', result: /17 of 17 partitions writable/, shot: 'consistent' });
    await demo.printed(/Failed over: the same client writes and reads/);
    await page.view('overview');
    await page.see('1 producer, 1 consumer');
    await page.locator('.card', { hasText: 'Written by clients' }).locator('.figure', { hasText: /^[1-9]/ }).waitFor();
    await page.shot('situation-clients');
    demo.pressEnter();
    await demo.printed(/The application is stopped/);
    await page.follow('Undo the failover…');
    await perform(page, { preview: /moves [1-9][\d,]* records to the vault/, result: /a mirror again/, shot: 'rollback' });
    await page.view('overview');
    await page.see('Ready for a failover');
    await page.view('operations?op=switchover');
    await perform(page, { preview: 'Writes move', result: /17 of 17 partitions writable/, shot: 'switchover' });
  });

  await t.test('a frozen node looks stale', async () => {
    await page.view('overview');
    await page.see('Written since the failover');
    demo.signal('SIGSTOP');
    await page.see('Unknown: there is no current report');
    await page.see('Stale: last updated');
    await page.shot('stale');
    demo.signal('SIGCONT');
    await page.see('Written since the failover');
  });

  assert.deepEqual(page.faults, []);
  assert.deepEqual(await demo.stop('SIGINT'), [0, null]);
});

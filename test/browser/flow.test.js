import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { mkdtempSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import test from 'node:test';
import { directory, finish, openConsole, perform, startAsKafka, startNode } from './harness.js';

test('the sign-in takes a token file as the CLI does', async (t) => {
  const [first, second] = [randomUUID(), randomUUID()];
  const [file, text] = [join(directory, 'named-tokens'), `ada.lovelace@example.com ${first}\n# on call\nbob\t${second}\n`];
  writeFileSync(file, text, { mode: 0o600 });
  const node = await startNode(t, '--set', `http.token.file=${file}`);
  const page = await openConsole(t, node.url);
  await page.context().grantPermissions(['clipboard-read', 'clipboard-write']);
  const paste = async (copied) => {
    await page.getByLabel('Token').click();
    await page.evaluate(`navigator.clipboard.writeText(${JSON.stringify(copied)})`);
    await page.keyboard.press('Control+V');
  };
  const type = (typed) => page.getByLabel('Token').fill(typed);
  for (const [enter, given, token] of [[paste, text, first], [paste, `bob\t${second}\n`, second], [type, `bob ${second}`, second]]) {
    await enter(given);
    await page.push('Sign in');
    await page.see('No mirror yet');
    assert.equal(await page.evaluate('sessionStorage.getItem("tidemark.token")'), token);
    await page.push('Sign out');
  }
  assert.deepEqual(page.faults, []);
});

test('operations after a failover', async (t) => {
  const kafka = await startAsKafka(t);
  const options = ['--data-dir', mkdtempSync(join(directory, 'standby-')), '--set', 'mirror.retry.backoff.max.ms=500'];
  let standby = await startNode(t, ...options);
  const mirror = (operation, ...args) => finish('tidemark', ['mirror', operation, 'standby', ...args, '--api', standby.url]);
  await finish('tidemark', ['topic', 'create', 'orders', '--bootstrap', kafka.kafka]);
  await mirror('create', '--source', kafka.kafka);
  await mirror('wait');
  const page = await openConsole(t, standby.url);
  await page.view('operations?op=drill');
  await page.getByLabel('Name').fill('rehearsal');
  await perform(page, { preview: 'This creates', result: /The fork accepts writes/, shot: 'flow-drill' });
  await mirror('failover', '--yes');
  const focusIsAt = (step) => page.getByRole('list', { name: step }).and(page.locator(':focus')).waitFor();

  await t.test('a drill can still be deleted, and the focus stays in each step', async () => {
    await page.view('operations');
    await page.follow('Delete…');
    await page.see('Delete drill rehearsal');
    await page.push('Preview');
    await page.push('Back');
    await focusIsAt('Options');
    await perform(page, { word: 'rehearsal', preview: 'are deleted with it', result: /The drill is deleted/, shot: 'flow-drill-deleted' });
    await page.push('Close');
    await focusIsAt('Options');
    await page.view('operations?op=failover');
    await page.push('Preview');
    await page.see('already failed over');
    await focusIsAt('Preview and confirm');
  });

  await t.test('the progress continues after a restart of the node', async () => {
    await mirror('return', '--copy-only', '--yes');
    kafka.setDown(true);
    await page.view('operations?op=abort-return');
    await page.push('Preview');
    await page.getByLabel('to confirm').fill('standby');
    await page.push('Abort');
    await page.see('reload this page and force the abort');
    await standby.stop();
    await page.see('Progress is unknown');
    standby = await startNode(t, ...options, '--http', standby.http, '--listen', standby.kafka);
    kafka.setDown(false);
    assert.match(await page.locator('.result .notice.pass').innerText(), /The return is aborted/);
  });

  await t.test('an abort that waits for a lost Kafka can be forced', async () => {
    await mirror('return', '--copy-only', '--yes');
    kafka.setDown(true);
    const request = { method: 'POST', headers: { 'Content-Type': 'application/json' }, body: '{}' };
    assert.ok((await fetch(`${standby.url}api/v1/mirrors/standby/return/abort`, request)).ok);
    await page.view('operations');
    await page.getByLabel('Force').check();
    await perform(page, { preview: 'two primaries', result: /nothing was restored at Kafka[^]*topic orders: retention.ms/, shot: 'flow-forced' });
  });
  assert.deepEqual(page.faults, []);
});

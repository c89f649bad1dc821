// Run by TestConsoleAgainstKafka, which provides the broker.
import assert from 'node:assert/strict';
import test from 'node:test';
import { kcat, openConsole, perform, startNode, tidemark } from './harness.js';

test('history and return with Apache Kafka', async (t) => {
  const source = { kafka: process.env.SOURCE_BOOTSTRAP ?? assert.fail('run make kafka') };
  const standby = await startNode(t);
  const mirror = (...args) => tidemark('mirror', ...args, '--api', standby.url);
  const write = (node, lines) => kcat(node, ['-P', '-t', 'orders', '-k', 'key'], lines);
  write(source, 'a\nb\n');
  mirror('create', 'standby', '--source', source.kafka);
  mirror('wait', 'standby');
  mirror('failover', 'standby', '--yes');
  write(source, 'tail\n');
  write(standby, 'c\nd\n');
  kcat(standby, ['-G', '<b>late</b>', '-e', '-X', 'auto.offset.reset=earliest', 'orders']);

  const page = await openConsole(t, standby.url);
  await page.view('history?topic=orders&partition=0');
  await page.see('The logs diverge at offset 2');
  await page.getByTitle('Epoch 0: offsets 0–2').waitFor();

  await page.view('clients');
  await page.see('this cluster does not have them: orders');
  await page.getByRole('table', { name: 'groups' }).getByText('<b>late</b>').waitFor();
  await page.shot('clients');
  await page.follow('Fence the source…');
  await page.see('Stop writes to the same topics');
  await perform(page, { preview: 'DENY Write', result: /rejects writes to orders/, shot: 'fence' });

  await page.view('operations?op=return');
  await page.push('Preview');
  await page.see('It has the recommended modes');
  await page.shot('return-recommended');
  await page.push('Back');
  await page.getByLabel('Client properties').fill('# the writer\nsecurity.protocol = PLAINTEXT\n');
  await page.getByLabel('do not cut over').check();
  await page.getByText('More options').click();
  await page.getByLabel('Append:').fill('orders');
  await perform(page, { preview: 'writes to Kafka cluster', result: /caught up/, shot: 'return-copy' });
  await page.follow('Abort the return');
  await page.see('Stay on this cluster');
  await perform(page, { preview: 'restores Kafka', result: /is aborted/, shot: 'return-abort' });

  write(standby, 'e\n');
  await page.view('operations?op=return');
  await page.getByText('More options').click();
  await page.getByLabel('Append:').fill('orders');
  await perform(page, { preview: 'become read-only', result: /Kafka is now the primary/, shot: 'return' });
  await page.see('restart every consumer');
  await page.unfold();
  await page.see('from 2 → 3');
  assert.equal(kcat(source, ['-C', '-e', '-t', 'orders']), 'a\nb\ntail\nc\nd\ne\n');
  assert.deepEqual(page.faults, []);
});

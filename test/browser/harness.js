// Real nodes and a headless Chromium. `make test-browser` sets TIDEMARK_BIN.
import assert from 'node:assert/strict';
import { execFile, execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import net from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import tls from 'node:tls';
import { chromium } from '../../tools/web/node_modules/playwright-core/index.mjs';

const binary = process.env.TIDEMARK_BIN ?? assert.fail('TIDEMARK_BIN is not set: run make test-browser');
export const directory = mkdtempSync(join(tmpdir(), 'tidemark-browser-'));
process.on('exit', () => rmSync(directory, { recursive: true, force: true }));

export const tidemark = (...args) => execFileSync(binary, args, { encoding: 'utf8', stdio: 'pipe', maxBuffer: 1 << 26 });

// Runs a program without blocking, which a relay in this process needs. It resolves to both outputs.
export function finish(program, args, input) {
  return new Promise((resolve, reject) => {
    execFile(program === 'tidemark' ? binary : program, args, { timeout: 60_000 }, (error, out, err) => (error ? reject(error) : resolve(err + out))).stdin.end(input);
  });
}
export const kcat = (node, args, input) => execFileSync('kcat', ['-b', node.kafka, '-q', ...args], { input, encoding: 'utf8', timeout: 60_000 });

// Starts the binary. printed(pattern) resolves to the first match in its output.
export function run(t, ...args) {
  const child = spawn(binary, args);
  const exited = once(child, 'exit');
  let output = '';
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', (data) => {
      output += data;
      child.emit('output');
    });
  }
  const stop = (signal = 'SIGKILL') => {
    child.kill(signal);
    return exited;
  };
  t.after(() => stop());
  const printed = async (pattern) => {
    while (!pattern.test(output)) await Promise.race([once(child, 'output'), exited.then(() => assert.fail(output))]);
    return pattern.exec(output);
  };
  return { stop, printed, signal: (name) => child.kill(name), pressEnter: () => child.stdin.write('\n') };
}

export async function startNode(t, ...args) {
  const node = run(t, 'serve', '--data-dir', mkdtempSync(join(directory, 'node-')), '--listen', '127.0.0.1:0', '--http', '127.0.0.1:0', '--set', 'log.format=json',
    '--set', 'offsets.topic.num.partitions=3', '--set', 'group.initial.rebalance.delay.ms=0', ...args);
  const [, kafka] = await node.printed(/node is ready.*(?:PLAINTEXT|SASL_SSL):\/\/([\d.:]+)"/);
  const [, http] = await node.printed(/HTTP API is up.*"addr":"([\d.:]+)"/);
  return { ...node, kafka, http, url: `http://${http}/` };
}

/**
 * Starts a node behind a relay that hides Tidemark's own APIs, so that a standby takes it for Apache Kafka.
 * While `down` is set, the relay drops every connection.
 * @param {import('node:test').TestContext} t
 * @param {{ config: string, keystore: string, ca: string }} [secured] the files of a node with a SASL_SSL listener
 */
export async function startAsKafka(t, secured) {
  const { kafka } = await startNode(t, '--set', `advertised.listeners=${secured ? 'SASL_SSL' : 'PLAINTEXT'}://127.0.0.3:0`, ...secured ? ['--config', secured.config] : []);
  const transport = secured ? tls : net;
  const keys = secured ? { key: readFileSync(secured.keystore), cert: readFileSync(secured.keystore), ca: readFileSync(secured.ca) } : {};
  const port = Number(kafka.split(':')[1]);
  const open = new Set();
  const site = {
    kafka,
    setDown(down) {
      site.down = down;
      open.forEach((socket) => socket.destroy());
    },
  };
  const relay = transport.createServer(keys, (client) => {
    if (site.down) return client.destroy();
    const broker = transport.connect({ port, host: '127.0.0.1', ca: keys.ca });
    for (const [socket, other] of [[client, broker], [broker, client]]) {
      open.add(socket.setNoDelay().on('error', () => {}).on('close', () => open.delete(socket) && other.destroy()));
    }
    let rest = Buffer.alloc(0);
    client.on('data', (data) => {
      for (rest = Buffer.concat([rest, data]); rest.length >= 4 && rest.length >= 4 + rest.readInt32BE(); rest = rest.subarray(4 + rest.readInt32BE())) {
        const frame = rest.subarray(0, 4 + rest.readInt32BE());
        const apiVersions = frame.readInt16BE(4) === 18;
        broker.write(apiVersions ? Buffer.from(frame.toString('latin1').replaceAll('tidemark', 'xxxxxxxx'), 'latin1') : frame);
      }
    });
    return broker.pipe(client);
  });
  await once(relay.listen(port, '127.0.0.3'), 'listening');
  t.after(() => relay.close(site.setDown(true)));
  return site;
}

// Opens the console. page.faults collects script errors, policy violations and requests to other hosts.
export async function openConsole(t, url) {
  const browser = await chromium.launch({
    executablePath: process.env.CHROMIUM ?? execFileSync('which', ['chromium'], { encoding: 'utf8' }).trim(),
    args: ['--disable-gpu', '--disable-quic', '--host-resolver-rules=MAP other.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1'],
  });
  t.after(() => browser.close());
  const page = await browser.newPage({ viewport: { width: 1360, height: 860 }, locale: 'en-US', ignoreHTTPSErrors: true });
  page.setDefaultTimeout(45_000);
  page.faults = [];
  page.on('pageerror', (error) => page.faults.push(error.stack));
  page.on('console', (m) => m.type() === 'error' && !m.text().startsWith('Failed to load resource') && page.faults.push(m.text()));
  page.on('request', (r) => r.url().startsWith(url) || page.faults.push(r.url()));
  page.view = async (hash) => {
    await page.goto('about:blank');
    await page.goto(`${url}#/${hash}`);
  };
  page.see = (text) => page.getByText(text).first().waitFor().catch(async () => assert.fail(`no ${text} in:\n${await page.innerText('body')}\n${page.faults}`));
  page.seeRow = (name) => page.getByRole('row', { name }).waitFor().catch(async () => assert.fail(`no row ${name} in:\n${await page.innerText('main')}`));
  page.unfold = () => page.getByText('All details').first().click();
  page.push = (name) => page.getByRole('button', { name, exact: true }).click();
  page.follow = (name) => page.getByRole('link', { name, exact: true }).first().click();
  page.shot = (name) => process.env.SCREENSHOTS && page.screenshot({ path: join(process.env.SCREENSHOTS, `${name}.png`) });
  await page.goto(url);
  return page;
}

// Takes the operation on the page from its options to its result.
export async function perform(page, { word = 'standby', button = 'Preview', preview, result, shot }) {
  await page.push(button);
  await page.see(preview);
  const field = page.getByLabel('to confirm');
  await field.fill(word.slice(1));
  await field.press('Enter');
  assert.ok(await page.locator('button.danger').isDisabled());
  await field.fill(word);
  await page.shot(`${shot}-preview`);
  await field.press('Enter');
  assert.match(await page.locator('.result').innerText({ timeout: 120_000 }), result);
  await page.shot(`${shot}-result`);
}

import assert from 'node:assert/strict';
import { once } from 'node:events';
import { connect } from 'node:net';
import test from 'node:test';
import { kcat, openConsole, startNode, tidemark } from './harness.js';

const int32 = (n) => [n >> 24, n >> 16, n >> 8, n];
const text = (s) => [s.length + 1, ...Buffer.from(s)];
const [absent, noTags, empty, one, presentStruct, absentStruct] = [0, 0, 1, 2, 1, -1];

// A StreamsGroupHeartbeat of version 0, with which a member joins "counter" to read orders.
const subtopology = [text('0'), one, text('orders'), empty, empty, empty, empty, empty, noTags];
const join = [
  [0, 88, 0, 0, int32(1), 0, 0, noTags],
  [text('counter'), text('thread-1'), int32(0), int32(0), absent, absent, int32(60_000)],
  [presentStruct, int32(0), one, subtopology, noTags],
  [empty, empty, empty, text('process'), absentStruct, absent, absent, absent, 0, noTags],
].flat(Infinity);

test('the console lists a streams group with its type', async (t) => {
  const node = await startNode(t, '--set', 'offsets.topic.num.partitions=1', '--set', 'group.streams.session.timeout.ms=600000');
  tidemark('topic', 'create', 'orders', '--bootstrap', node.kafka);
  kcat(node, ['-G', 'loads-the-coordinator', '-e', 'orders']);
  const socket = connect(Number(node.kafka.split(':')[1]), '127.0.0.1');
  socket.write(Buffer.from([...int32(join.length), ...join]));
  await once(socket, 'data');
  socket.destroy();

  const page = await openConsole(t, node.url);
  await page.view('groups');
  assert.match(await page.getByRole('row', { name: 'counter' }).innerText(), /streams/);
  await page.shot('streams-group');
  assert.deepEqual(page.faults, []);
});

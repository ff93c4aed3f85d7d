// The leader dies as the fifth record arrives. Every record that the producer reports as sent must be in the topic.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { digits, inject, newName, newProducer, options, readAll, records, wrong } from './helpers.js';

test('leader failover', options, async (t) => {
  const topic = newName();
  const fired = await inject(t, { action: 'kill-leader', topic, api: 'Produce', nth: 5 });

  const producer = await newProducer(t, { idempotent: !wrong });
  for (const value of digits) {
    await producer.send({ ...records(topic, value), acks: wrong ? 0 : -1 });
  }

  assert.deepEqual(await readAll(t, topic), digits, 'records were lost');
  assert.equal(await fired(), 1);
});

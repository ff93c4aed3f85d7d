// The partition is revoked half way through a batch. The rest of the batch must be delivered again.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { setTimeout } from 'node:timers/promises';
import { digits, inject, newConsumer, newName, newProducer, options, records, wrong } from './helpers.js';

test('rebalance in mid-batch', options, async (t) => {
  const name = newName();
  const producer = await newProducer(t);
  await producer.send(records(name, ...digits));
  const consumer = await newConsumer(t, name);
  const processed = /** @type {string[]} */ ([]);
  await consumer.run({
    autoCommit: false,
    eachBatchAutoResolve: false,
    eachBatch: async ({ batch, heartbeat, resolveOffset }) => {
      const commit = (/** @type {string} */ offset) => consumer.commitOffsets([{ topic: name, partition: 0, offset: `${+offset + 1}` }]);
      if (wrong) await commit(batch.lastOffset());
      for (const message of batch.messages) {
        processed.push(String(message.value));
        resolveOffset(message.offset);
        if (!wrong) await commit(message.offset);
        if (processed.length === 5) {
          await inject(t, { action: 'rebalance', group: name });
          await producer.send(records(name, 'end'));
          for (;;) await setTimeout(50).then(heartbeat); // slow processing: the heartbeat throws at the rebalance
        }
      }
    },
  });
  while (!processed.includes('end')) await setTimeout(50, null, { signal: t.signal });
  assert.deepEqual(processed, [...digits, 'end'], 'records were skipped');
});

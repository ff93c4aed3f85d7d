// Another instance takes over just before the commit. The commit must fail, and no consumer may see the transaction's record.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inject, newName, newProducer, options, readAll, records, wrong } from './helpers.js';

test('fenced transaction', options, async (t) => {
  const name = newName();
  const fired = await inject(t, { action: 'fence-producer', transactionalId: name, api: 'EndTxn' });

  const producer = await newProducer(t, { transactionalId: name, idempotent: true });
  const transaction = await producer.transaction();
  await transaction.send(records(name, 'payment'));
  await assert.rejects(transaction.commit(), { type: 'INVALID_PRODUCER_EPOCH' });

  assert.deepEqual(await readAll(t, name, { readUncommitted: wrong }), [], 'an aborted record was read');
  assert.equal(await fired(), 1);
});

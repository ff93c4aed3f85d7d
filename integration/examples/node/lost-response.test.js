// The broker appends a record, but its response is lost. The producer's retry must not append it again.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { inject, newName, newProducer, options, readAll, records, wrong } from './helpers.js';

test('lost produce response', options, async (t) => {
  const topic = newName();
  const fired = await inject(t, { action: 'drop-response', api: 'Produce', topic });

  const producer = await newProducer(t, { idempotent: !wrong });
  await producer.send(records(topic, 'payment'));

  assert.deepEqual(await readAll(t, topic), ['payment'], 'a record was duplicated');
  assert.equal(await fired(), 1);
});

// Helpers for tests of kafkajs clients against faults. Run them with: cordwood dev --nodes 3 -- npm test
import { randomUUID } from 'node:crypto';
import kafkajs from 'kafkajs';

/** @typedef {import('node:test').TestContext} TestContext */

/** Puts a typical mistake into each example, which must then fail. */
export const wrong = Boolean(process.env.WRONG_CLIENT);
export const digits = [...'0123456789'];
export const options = { timeout: 60_000 };
export const newName = () => `test-${randomUUID()}`;

const brokers = String(process.env.KAFKA_BOOTSTRAP_SERVERS).split(',');
const kafka = new kafkajs.Kafka({ brokers, logLevel: kafkajs.logLevel.NOTHING, retry: { retries: 10, initialRetryTime: 100 } });

/** @type {(method: string, path: string, body?: object) => Promise<{id: number, fired: number}>} */
const call = async (method, path, body) => {
  const response = await fetch(`${process.env.CORDWOOD_DEV_URL}/v1/faults${path}`, { method, body: JSON.stringify(body) });
  const text = await response.text();
  if (!response.ok) throw new Error(text);
  return JSON.parse(text);
};

/**
 * Adds a fault until the test ends, and returns a function that tells how often it has fired.
 * @type {(t: TestContext, fault: Record<string, string | number>) => Promise<() => Promise<number>>}
 */
export const inject = async (t, fault) => {
  const path = `/${(await call('POST', '', fault)).id}`;
  t.after(() => call('DELETE', path));
  return async () => (await call('GET', path)).fired;
};

/** @type {(t: TestContext, config?: kafkajs.ProducerConfig) => Promise<kafkajs.Producer>} */
export const newProducer = async (t, config) => {
  const producer = kafka.producer({ createPartitioner: kafkajs.Partitioners.DefaultPartitioner, ...config });
  t.after(() => producer.disconnect());
  await producer.connect();
  return producer;
};

/**
 * Returns a member of the group that has the topic's name.
 * @type {(t: TestContext, topic: string, config?: Partial<kafkajs.ConsumerConfig>) => Promise<kafkajs.Consumer>}
 */
export const newConsumer = async (t, topic, config) => {
  const consumer = kafka.consumer({ groupId: topic, heartbeatInterval: 100, maxWaitTimeInMs: 100, ...config });
  t.after(() => consumer.disconnect());
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  return consumer;
};

/** @type {(topic: string, ...values: string[]) => kafkajs.ProducerRecord} */
export const records = (topic, ...values) => ({ topic, messages: values.map((value) => ({ value })) });

/**
 * Returns the values in a topic. It finds the end by appending a record.
 * @type {(t: TestContext, topic: string, config?: Partial<kafkajs.ConsumerConfig>) => Promise<string[]>}
 */
export const readAll = async (t, topic, config) => {
  await (await newProducer(t)).send(records(topic, 'end'));
  const consumer = await newConsumer(t, topic, config);
  const values = /** @type {string[]} */ ([]);
  return new Promise((resolve, reject) => {
    consumer.run({
      eachMessage: async ({ message }) => {
        if (String(message.value) === 'end') resolve([...values]);
        values.push(String(message.value));
      },
    }).catch(reject);
  });
};

// The @platformatic/kafka client of the matrix, called as the matrix calls the clients that it starts. It keeps the library's defaults
// for retries, on which the scenario of a node's restart depends.
// @ts-check
'use strict'

const fs = require('node:fs')
const readline = require('node:readline')

const BATCH = 500 // records in one request

const { Consumer, Producer, stringDeserializers, stringSerializers } = require('@platformatic/kafka')

/** @typedef {import('@platformatic/kafka').Message<string, string, string, string>} Message */

/**
 * Returns how to authenticate: the matrix says so in the environment.
 * @returns {object}
 */
function security() {
  if (!process.env.MATRIX_LOGIN) return {}
  const login = JSON.parse(process.env.MATRIX_LOGIN)
  const read = (/** @type {string} */ file) => file && fs.readFileSync(file, 'utf8')
  const tls = { ca: [read(login.ca)], cert: read(login.cert), key: read(login.key) }
  if (!login.mechanism) return { tls }
  if (login.token) return { tls, sasl: { mechanism: login.mechanism, token: login.token } }
  return { tls, sasl: { mechanism: login.mechanism, username: login.user, password: login.password } }
}

/** @param {string} seeds */
const connection = (seeds) => ({ clientId: 'matrix', bootstrapBrokers: seeds.split(','), ...security() })

/**
 * @param {string} seeds
 * @param {object} settings
 */
const newProducer = (seeds, settings) =>
  new Producer({ ...connection(seeds), serializers: stringSerializers, idempotent: true, ...settings })

/**
 * @param {string} seeds
 * @param {string} groupId
 * @param {object} settings
 */
const newConsumer = (seeds, groupId, settings) =>
  new Consumer({ ...connection(seeds), groupId, deserializers: stringDeserializers, maxWaitTime: 500, ...settings })

/**
 * @param {string} seeds
 * @param {string} topic
 * @param {string} compression
 */
async function produce(seeds, topic, compression) {
  const producer = newProducer(seeds, { compression })
  const messages = []
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [key, value, client, n] = line.split('\t')
    messages.push({ topic, key, value, headers: { client, n } })
  }
  for (let i = 0; i < messages.length; i += BATCH) await producer.send({ messages: messages.slice(i, i + BATCH) })
  await producer.close()
}

/**
 * Reads a topic from its start, in a group of its own, until done returns true. The library reads only as a member of a group.
 * @param {string} seeds
 * @param {string} topic
 * @param {(message: Message) => boolean} done
 */
async function readUntil(seeds, topic, done) {
  const consumer = newConsumer(seeds, `consume-${topic}`, {})
  for await (const message of await consumer.consume({ topics: [topic], mode: 'earliest', autocommit: false })) {
    if (done(message)) break
  }
  await consumer.close(true)
}

/**
 * @param {string} seeds
 * @param {string} topic
 * @param {string[]} ends
 */
async function consume(seeds, topic, ends) {
  const due = ends.reduce((sum, end) => sum + Number(end), 0)
  /** @type {string[]} */
  const lines = []
  await readUntil(seeds, topic, ({ partition, offset, key, value, headers }) => {
    const pairs = [...headers].map(([name, header]) => `${name}=${header}`)
    lines.push([partition, offset, key, value, pairs.join(',')].join('\t'))
    return lines.length === due
  })
  console.log(lines.join('\n'))
}

/**
 * @param {string} seeds
 * @param {string} topic
 * @param {string} group
 * @param {string} assignor
 */
async function member(seeds, topic, group, assignor) {
  const classic = { sessionTimeout: 6000, heartbeatInterval: 1000 }
  const consumer = newConsumer(seeds, group, assignor === 'uniform' ? { groupProtocol: 'consumer' } : classic)
  process.once('SIGTERM', () => consumer.close(true).then(() => process.exit(0), fail))
  const stream = await consumer.consume({ topics: [topic], mode: 'committed', fallbackMode: 'earliest' })
  stream.on('error', fail)
  stream.on('data', ({ partition, offset, key, value }) => console.log(['read', partition, offset, key, value].join('\t')))
}

/**
 * Runs the scenario that the matrix's type transactor describes. The library consumes with read_committed by default.
 * @param {string} seeds
 * @param {string} topic
 */
async function transact(seeds, topic) {
  const [producer, successor] = [newProducer(seeds, { transactionalId: topic }), newProducer(seeds, { transactionalId: topic })]
  const consumer = newConsumer(seeds, topic, {})
  const group = { groupId: topic, generationId: -1, memberId: '', coordinatorId: await consumer.findGroupCoordinator() }
  /**
   * @param {typeof producer} by
   * @param {string} value
   * @param {bigint} [consumed] the offset before the one to commit
   */
  const begin = async (by, value, consumed) => {
    // By default the library claims to be producer 0, which is fenced if the transactional id exists.
    const transaction = await by.beginTransaction({ producerId: -1n, producerEpoch: -1 })
    await transaction.send({ messages: [{ topic, value }] })
    if (consumed !== undefined) {
      await transaction.addConsumer(consumer)
      await transaction.addOffset(/** @type {any} */ ({ topic, partition: 0, offset: consumed, metadata: { consumer: group } }))
    }
    return transaction
  }
  await (await begin(producer, 'first', 0n)).commit()
  await (await begin(producer, 'aborted', 1n)).abort()
  const zombie = await begin(producer, 'zombie')
  await (await begin(successor, 'last')).commit()
  await zombie.commit().catch((error) => console.log(`fenced: ${messagesOf(error)}`))
  await readUntil(seeds, topic, ({ value }) => {
    console.log(`read: ${value}`)
    return value === 'last'
  })
  await Promise.all([consumer, producer, successor].map((client) => client.close()))
}

/**
 * Returns the messages of an error and of those that it wraps.
 * @param {Error & { errors?: Error[] }} error
 * @returns {string}
 */
const messagesOf = (error) => [error.message, ...(error.errors ?? []).map(messagesOf)].join(' ')

/** @param {Error} error */
function fail(error) {
  console.error(messagesOf(error))
  process.exit(1)
}

/** @param {string[]} words */
async function main([verb, ...args]) {
  if (verb === 'version') return console.log(require('./package.json').dependencies['@platformatic/kafka'])
  if (verb === 'produce' && args.length === 3) return produce(args[0], args[1], args[2])
  if (verb === 'consume' && args.length > 2) return consume(args[0], args[1], args.slice(2))
  if (verb === 'member' && args.length === 4) return member(args[0], args[1], args[2], args[3])
  if (verb === 'transact' && args.length === 2) return transact(args[0], args[1])
  throw new Error(
    'usage: version | produce SEEDS TOPIC CODEC | consume SEEDS TOPIC END... | member SEEDS TOPIC GROUP ASSIGNOR | transact SEEDS NAME',
  )
}

main(process.argv.slice(2)).catch(fail)

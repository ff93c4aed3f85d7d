// The kafkajs client of the matrix, called as the matrix calls the clients that it starts. kafkajs reads only as a member of a
// group, so consume uses a group of its own.
'use strict'

const fs = require('node:fs')
const readline = require('node:readline')
const { promisify } = require('node:util')
const zlib = require('node:zlib')

const BATCH = 500 // records in one request

let kafkajs
try {
  kafkajs = require('kafkajs')
} catch (absent) {
  console.error(absent.message)
  process.exit(3)
}
const { Kafka, CompressionTypes, CompressionCodecs, logLevel } = kafkajs

// The codecs that kafkajs leaves to others.
const lz4 = require('lz4-napi')
CompressionCodecs[CompressionTypes.Snappy] = require('kafkajs-snappy')
CompressionCodecs[CompressionTypes.LZ4] = () => ({
  compress: (encoder) => lz4.compressFrame(encoder.buffer),
  decompress: (buffer) => lz4.decompressFrame(buffer),
})
CompressionCodecs[CompressionTypes.ZSTD] = () => ({
  compress: (encoder) => promisify(zlib.zstdCompress)(encoder.buffer),
  decompress: (buffer) => promisify(zlib.zstdDecompress)(buffer),
})

const types = {
  none: CompressionTypes.None,
  gzip: CompressionTypes.GZIP,
  snappy: CompressionTypes.Snappy,
  lz4: CompressionTypes.LZ4,
  zstd: CompressionTypes.ZSTD,
}

// security returns how to log in: the matrix says so in the environment.
function security() {
  if (!process.env.MATRIX_LOGIN) return {}
  const login = JSON.parse(process.env.MATRIX_LOGIN)
  const read = (file) => file && fs.readFileSync(file, 'utf8')
  const ssl = { ca: [read(login.ca)], cert: read(login.cert), key: read(login.key) }
  if (!login.mechanism) return { ssl }
  const mechanism = login.mechanism.toLowerCase()
  if (mechanism === 'oauthbearer') return { ssl, sasl: { mechanism, oauthBearerProvider: async () => ({ value: login.token }) } }
  return { ssl, sasl: { mechanism, username: login.user, password: login.password } }
}

const connect = (seeds) =>
  new Kafka({ clientId: 'matrix', brokers: seeds.split(','), logLevel: logLevel.ERROR, ...security() })

async function produce(seeds, topic, codec) {
  const settings = { idempotent: true, maxInFlightRequests: 1, createPartitioner: kafkajs.Partitioners.DefaultPartitioner }
  const producer = connect(seeds).producer(settings)
  await producer.connect()
  let messages = []
  const send = async () => {
    const metadata = await producer.send({ topic, messages, acks: -1, compression: types[codec] })
    const refused = metadata.find((m) => m.errorCode !== 0)
    if (refused) throw new Error(`partition ${refused.partition}: error ${refused.errorCode}`)
    messages = []
  }
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const [key, value, client, n] = line.split('\t')
    messages.push({ key, value, headers: { client, n } })
    if (messages.length === BATCH) await send()
  }
  if (messages.length > 0) await send()
  await producer.disconnect()
}

// join reads a topic as a member of a group, and calls each for every record until the process is told to end.
async function join(seeds, topic, groupId, each, committed) {
  const consumer = connect(seeds).consumer({ groupId, sessionTimeout: 6000, heartbeatInterval: 1000, maxWaitTimeInMs: 500 })
  consumer.on(consumer.events.CRASH, ({ payload }) => {
    if (payload.restart) return
    console.error(payload.error)
    process.exit(1)
  })
  if (committed) {
    consumer.on(consumer.events.COMMIT_OFFSETS, ({ payload }) => {
      for (const { partitions } of payload.topics) for (const { partition, offset } of partitions) committed(partition, offset)
    })
  }
  process.once('SIGTERM', () => consumer.disconnect().then(() => process.exit(0)))
  await consumer.connect()
  await consumer.subscribe({ topic, fromBeginning: true })
  await consumer.run({ eachMessage: async ({ partition, message }) => each(partition, message) })
  return consumer
}

async function consume(seeds, topic, ends) {
  let due = ends.reduce((sum, end) => sum + Number(end), 0)
  let done
  const all = new Promise((resolve) => (done = resolve))
  const lines = []
  const consumer = await join(seeds, topic, `consume-${topic}`, (partition, { offset, key, value, headers }) => {
    const pairs = Object.entries(headers).map(([name, header]) => `${name}=${header}`)
    lines.push([partition, offset, key, value, pairs.join(',')].join('\t'))
    if (--due === 0) done()
  })
  await all
  await consumer.disconnect()
  console.log(lines.join('\n'))
}

const member = (seeds, topic, group) =>
  join(
    seeds,
    topic,
    group,
    (partition, { offset, key, value }) => console.log(['read', partition, offset, key, value].join('\t')),
    (partition, offset) => console.log(['commit', partition, offset].join('\t')),
  )

// transact runs the scenario that the matrix's type transactor describes. kafkajs consumes with read_committed by default.
async function transact(seeds, topic) {
  const config = { transactionalId: topic, idempotent: true, maxInFlightRequests: 1 }
  const [producer, successor] = [connect(seeds).producer(config), connect(seeds).producer(config)]
  const begin = async (by, value, offset) => {
    await by.connect()
    const transaction = await by.transaction()
    await transaction.send({ topic, messages: [{ value }] })
    if (offset) await transaction.sendOffsets({ consumerGroupId: topic, topics: [{ topic, partitions: [{ partition: 0, offset }] }] })
    return transaction
  }
  await (await begin(producer, 'first', '1')).commit()
  await (await begin(producer, 'aborted', '2')).abort()
  const zombie = await begin(producer, 'zombie')
  await (await begin(successor, 'last')).commit()
  await zombie.commit().catch((error) => console.log(`fenced: ${error.message}`))
  let done
  const last = new Promise((resolve) => (done = resolve))
  const consumer = await join(seeds, topic, `consume-${topic}`, (_, { value }) => {
    console.log(`read: ${value}`)
    if (String(value) === 'last') done()
  })
  await last
  await Promise.all([consumer, producer, successor].map((client) => client.disconnect()))
}

async function main([verb, ...args]) {
  if (verb === 'version') return console.log(require('kafkajs/package.json').version)
  if (verb === 'produce' && args.length === 3) return produce(...args)
  if (verb === 'consume' && args.length > 2) return consume(args[0], args[1], args.slice(2))
  if (verb === 'member' && args.length === 4) return member(...args)
  if (verb === 'transact' && args.length === 2) return transact(...args)
  throw new Error(
    'usage: version | produce SEEDS TOPIC CODEC | consume SEEDS TOPIC END... | member SEEDS TOPIC GROUP ASSIGNOR | transact SEEDS NAME',
  )
}

main(process.argv.slice(2)).catch((fault) => {
  console.error(fault)
  process.exit(1)
})

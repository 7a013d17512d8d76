// The client `ioredis` as it comes, against the nodes in its arguments.
const assert = require('node:assert/strict')
const Redis = require('ioredis')

async function main() {
  const [a, b] = process.argv.slice(2, 4).map(url => new Redis(url))
  assert.equal(await a.set('io:value', Buffer.from([0, 255, 13, 10])), 'OK')
  assert.deepEqual(await b.getBuffer('io:value'), Buffer.from([0, 255, 13, 10]))
  assert.equal(await a.set('io:lock', 'me', 'PX', 60000, 'NX'), 'OK')
  assert.equal(await b.set('io:lock', 'you', 'PX', 60000, 'NX'), null)
  assert.equal(await b.getex('io:lock', 'PERSIST'), 'me')
  assert.equal(await a.ttl('io:lock'), -1)
  assert.deepEqual(await a.multi().set('io:tx', '1').get('io:tx').exec(), [[null, 'OK'], [null, '1']])
  assert.deepEqual(await a.multi({ pipeline: false }), 'OK')
  assert.equal(await a.set('io:tx', '2'), 'QUEUED')
  assert.deepEqual(await a.exec(), [[null, 'OK']])
  a.defineCommand('bump', { numberOfKeys: 1, lua: "return redis.call('hincrby', KEYS[1], 'n', ARGV[1])" })
  assert.deepEqual(await Promise.all([a.bump('io:hash', 2), a.bump('io:hash', 3), a.hgetall('io:hash')]), [2, 5, { n: '5' }])

  const keys = Array.from({ length: 500 }, (_, i) => `io:many:${i}`)
  const pipe = a.pipeline()
  keys.forEach((k, i) => pipe.set(k, `${i}`).get(k))
  assert.deepEqual(await pipe.exec(), keys.flatMap((_, i) => [[null, 'OK'], [null, `${i}`]]))
  const seen = []
  for await (const some of b.scanStream({ match: 'io:many:*' })) seen.push(...some)
  assert.deepEqual(seen.sort(), keys.sort())
  assert.equal(await b.del(keys), keys.length)
  await Promise.all([a.quit(), b.quit()])

  const other = new Redis(process.argv[2], { db: 4, enableAutoPipelining: true })
  assert.deepEqual(await Promise.all([other.get('io:value'), other.dbsize()]), [null, 0])
  await other.quit()
}

main().catch(err => { console.error(err); process.exit(1) })

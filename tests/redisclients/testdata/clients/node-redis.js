// The client `redis` as it comes, against the nodes in its arguments.
const assert = require('node:assert/strict')
const { createClient } = require('redis')

async function main() {
  const [a, b] = await Promise.all(process.argv.slice(2, 4).map(url => createClient({ url }).connect()))
  assert.equal(await a.set('nr:value', 'één'), 'OK')
  assert.equal(await b.get('nr:value'), 'één')
  assert.equal(await b.get('nr:none'), null)
  assert.equal(await a.set('nr:lock', 'me', { NX: true, PX: 60000 }), 'OK')
  assert.equal(await b.set('nr:lock', 'you', { NX: true, PX: 60000 }), null)
  assert.equal(await b.expire('nr:lock', 5, 'GT'), 0)
  assert.deepEqual(await a.multi().set('nr:tx', '1').get('nr:tx').exists('nr:tx').exec(), ['OK', '1', 1])
  await assert.rejects(a.multi().set('nr:aborted', '1').lPush('nr:list', 'x').exec())
  assert.equal(await a.get('nr:aborted'), null)

  const keys = Array.from({ length: 500 }, (_, i) => `nr:many:${i}`)
  await Promise.all(keys.map((k, i) => (i % 2 ? a : b).set(k, `${i}`))) // one pipeline a client
  assert.deepEqual(await b.mGet(keys), keys.map((_, i) => `${i}`))
  const seen = []
  for await (const some of a.scanIterator({ MATCH: 'nr:many:*', COUNT: 100 })) seen.push(...some)
  assert.deepEqual(seen.sort(), keys.sort())
  assert.equal(await a.unlink(keys), keys.length)

  await a.select(3)
  assert.equal(await a.get('nr:value'), null)
  assert.equal(await a.dbSize(), 0)
  await Promise.all([a.close(), b.close()])
}

main().catch(err => { console.error(err); process.exit(1) })

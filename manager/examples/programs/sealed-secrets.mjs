// An operator seals a value, a manager carries it, and only an agent with a reader key can read it.
import assert from 'node:assert/strict'
import { openManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'
import { passphraseWrapper } from 'leastwise/raftlog/node'
import { createPublisher } from 'leastwise/trust/node'

process.chdir(process.argv[2] ?? 'data')

// At the operator. Use the public key of your own rescue key.
const publisher = await createPublisher({
  directory: 'trust',
  wrapper: passphraseWrapper('six words that a machine chose'),
})
await publisher.createZone({ zone: 'pay', rescue: 'age1nla7snh0p4tf09j7mmwuhtnxzc7nf4c23p3punprgakfmd5emqps2s0gs9' })
const readerKey = await publisher.addReader({ zone: 'pay', name: 'pool-1' })
const sealed = await publisher.seal({ zone: 'pay', name: 'db', value: 'correct horse' })
await publisher.sign({ bill: { handler: 'bill', zone: 'pay', sealed: { db: 'db' } } })

// At the manager. The bytes in `sealed` may come by any way.
const manager = await openManager({ directory: 'manager', listen: '127.0.0.1:0', trustPublic: 'trust/public' })
await manager.secrets.create({ name: 'db', sealed, zone: 'pay' })
await manager.secrets.grant('db', { zone: 'pay' })
const { token } = await manager.tokens.create({ role: 'worker', zone: 'pay' })

// At the node. `openNode` takes `readerKey` too.
const agent = await openAgent({ directory: 'agent', managers: [manager.address], token, readerKey })
assert.equal(String(await agent.secrets.get('db')), 'correct horse')

// A new value, and a signed function that gets it.
await manager.secrets.update('db', {
  sealed: await publisher.seal({ zone: 'pay', name: 'db', value: 'battery staple' }),
})
agent.run('bill', (task) => ({ exitCode: String(task.secret('db')) === 'battery staple' ? 0 : 1 }))
const task = await manager.tasks.create({ handler: 'bill', secrets: { db: 'db' } })
assert.equal((await manager.tasks.ended(task.id)).state, 'complete')

await agent.close()
await manager.close()

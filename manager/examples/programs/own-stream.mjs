// An agent reaches its manager over streams of your own. The manager has no port.
import assert from 'node:assert/strict'
import { duplexPair } from 'node:stream'
import { openManager } from 'leastwise'
import { openAgent } from 'leastwise/agent'

process.chdir(process.argv[2] ?? 'data')
const manager = await openManager({ directory: 'manager', listen: 'none' })
const { token } = await manager.tokens.create({ role: 'worker' })

function connect() {
  const [near, far] = duplexPair()
  manager.accept(far)
  return near
}

const agent = await openAgent({ directory: 'agent', connect, token })
assert.equal(agent.clusterId, manager.clusterId)
await agent.close()
await manager.close()

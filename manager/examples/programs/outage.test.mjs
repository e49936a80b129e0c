// Cuts a node off for two hours on a testbed, and checks what the program sees.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createTestbed } from 'leastwise/testing'

const HOUR_MS = 3_600_000

test('a task waits for a node that is cut off', async () => {
  const bed = createTestbed()
  const manager = await bed.openManager({ directory: 'manager', listen: '127.0.0.1:0' })
  const { token } = await manager.tokens.create({ role: 'worker' })
  const node = await bed.openNode({ directory: 'node', managers: [manager.address], token })
  node.run(() => ({ message: 'done' }))

  const reconnect = bed.disconnect(node)
  const task = await manager.tasks.create({ nodeId: node.id, spec: {} })
  const isLost = assert.rejects(manager.tasks.ended(task.id, { lostAfterMs: HOUR_MS }), { code: 'NODE_LOST' })
  await bed.advance(2 * HOUR_MS)
  await isLost

  reconnect()
  await bed.advance(60_000)
  assert.equal((await manager.tasks.ended(task.id)).message, 'done')
  await bed.close()
})

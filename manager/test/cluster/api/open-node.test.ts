import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { type AddressInfo, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { type NodeEvent, openManager, openNode } from 'leastwise'
import { createTestbed } from 'leastwise/testing'
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest'

const LISTEN = '127.0.0.1:0'

describe('openNode', () => {
  let directory: string
  beforeAll(() => {
    directory = mkdtempSync(join(tmpdir(), 'lw-'))
  })
  afterAll(() => {
    rmSync(directory, { recursive: true, force: true })
  })

  it('lists the node under the given name, and rejects an empty, overlong or unprintable name', async () => {
    const bed = createTestbed()
    await using manager = await bed.openManager({ directory: 'manager', listen: LISTEN })
    const { token } = await manager.tokens.create({ role: 'worker' })
    const options = { directory: 'node', managers: [manager.address] as const, token }
    for (const name of ['', 'x'.repeat(254), 'a\nb', '\ud800', 5])
      await expect(bed.openNode({ ...options, name: name as string })).rejects.toThrow(TypeError)
    await using node = await bed.openNode({ ...options, name: 'Würfel 2' })
    const shown = (): unknown => manager.nodes.list().find(({ id }) => id === node.id)?.host
    await expect.poll(shown, { timeout: 20_000 }).toBe('Würfel 2')
  })

  it('emits a join-failed event for each failed join attempt that will be retried', async () => {
    const events: NodeEvent[] = []
    const silent = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1')
    onTestFinished(() => {
      silent.close()
    })
    await once(silent, 'listening')
    const address = `127.0.0.1:${(silent.address() as AddressInfo).port}`
    await using manager = await openManager({ directory: join(directory, 'm'), listen: LISTEN })
    const { token } = await manager.tokens.create({ role: 'worker' })
    const heard = new AbortController()
    const refused = openNode({
      ...{ directory: join(directory, 'lost'), managers: [address], token, signal: heard.signal },
      onEvent: (event) => {
        events.push(event)
        heard.abort(new Error('heard'))
      },
    })
    await expect(refused).rejects.toThrow('heard')
    const failed = { event: 'join-failed', code: 'MANAGER_UNREACHABLE', address }
    expect(events).toEqual([expect.objectContaining({ ...failed, retryInMs: 2000 })])
    const { id } = manager.tokens.list()[0] ?? { id: '' }
    await manager.tokens.revoke(id)
    const late = { directory: join(directory, 'late'), managers: [manager.address], token }
    await expect(openNode({ ...late, onEvent: (event) => events.push(event) })).rejects.toMatchObject({
      code: 'JOIN_TOKEN_REJECTED',
    })
    // The final error was thrown, not announced.
    expect(events).toHaveLength(1)
  })
})

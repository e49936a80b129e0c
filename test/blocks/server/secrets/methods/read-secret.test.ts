import { memoryStore } from 'leastwise/identity/node'
import { generateUnlockKey, openSecrets } from 'leastwise/secrets/node'
import { describe, expect, it } from 'vitest'
import { addNode, openCluster } from '../../../worker/support.ts'

describe('secrets.read', () => {
  it("gives a node of the secret's zone a copy of the current value, and stores nothing", async () => {
    const { ca, secrets, table, open } = await openCluster()
    const [node, other] = [await addNode(ca, 'pay'), await open()]
    await secrets.put('card', 'otter', { zones: ['bank', 'pay'] })
    const before = table.rows.get('secrets')
    const value = await secrets.read(node, 'card')
    // Node's shared pool would show the value to each holder of another small buffer.
    expect([String(value), value.buffer.byteLength]).toEqual(['otter', 5])
    value.fill(0)
    expect([String(await secrets.read(node, 'card')), table.rows.get('secrets')]).toEqual(['otter', before])
    await other.secrets.put('card', 'heron')
    expect(String(await secrets.read(node, 'card'))).toBe('heron')
    await other.secrets.remove('card')
    await expect(secrets.read(node, 'card')).rejects.toThrowCode('SECRET_UNKNOWN')
    await secrets.close()
    await expect(secrets.read(node, 'card')).rejects.toThrowCode('ALREADY_CLOSED')
  })

  it('gives a malicious worker no secret of another zone or without zones, whatever zone its peer claims', async () => {
    const { ca, secrets } = await openCluster()
    await secrets.put('card', 'otter', { zones: ['bank'] })
    await secrets.put('open', 'heron')
    for (const zone of ['web', undefined]) {
      const peer = { ...(await addNode(ca, zone)), zone: 'bank' }
      await expect(secrets.read(peer, 'card')).rejects.toThrowCode('SECRET_WRONG_ZONE')
      await expect(secrets.read(peer, 'card')).rejects.not.toThrow(/bank|card/)
      await expect(secrets.read(peer, 'open')).rejects.toThrowCode('SECRET_WRONG_ZONE')
      await expect(secrets.read(peer, 'open')).rejects.toThrow(/without zones.*call secrets.setZones/)
    }
  })

  it('gives an evicted node no value that was put between its eviction and the answer', async () => {
    const shared = { store: memoryStore(), unlockKey: generateUnlockKey() }
    const member = { clusterId: 'c', node: async () => ({ zone: 'pay' }), evictions: async () => '' }
    await using other = await openSecrets({ ...shared, ca: member })
    let isEvicted = false
    const node = async () => {
      if (isEvicted) return null
      isEvicted = true
      await other.put('card', 'heron')
      return { zone: 'pay' }
    }
    await using secrets = await openSecrets({ ...shared, ca: { ...member, node } })
    await secrets.put('card', 'otter', { zones: ['pay'] })
    const peer = { nodeId: 'n', clusterId: 'c' }
    expect(String(await secrets.read(peer, 'card'))).toBe('otter')
    await expect(secrets.read(peer, 'card')).rejects.toThrowCode('NODE_UNKNOWN')
  })

  it('refuses a peer of another CA, a bare id, and a name that is no string', async () => {
    const { ca, secrets } = await openCluster()
    const node = await addNode(ca, 'pay')
    await secrets.put('card', 'otter', { zones: ['pay'] })
    for (const peer of [null, node.nodeId, { nodeId: node.nodeId }, { ...node, clusterId: 'other' }])
      await expect(secrets.read(peer as never, 'card')).rejects.toThrow('give the result of identity.peerOf')
    await expect(secrets.read(node, undefined as never)).rejects.toThrow('name must be a string, but is undefined')
    for (const name of ['', '__proto__', 'x'.repeat(100_000)])
      await expect(secrets.read(node, name)).rejects.toThrowCode('SECRET_NAME_INVALID')
  })
})

import { join } from 'node:path'
import type { Manager } from 'leastwise'
import { membership, parseNodeId } from 'leastwise/identity/parts'
import { memoryEtcd } from 'leastwise/raftlog-etcd'
import { describe, expect, it } from 'vitest'
import { basicConstraints } from '../../../../test/packages/identity/support/forge.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { isFormerManager } from '../../../packages/manager/src/operations/reach/blast-radius.ts'
import { createEtcdSharedLog } from '../../../packages/manager/src/stores/etcd/etcd-log.ts'
import { createOwnCa } from '../../cluster/support/own-ca.ts'
import { replicasIn } from '../../support/replicas.ts'
import { rotateRoot } from '../../support/rotate-root.ts'

async function startOnEtcd(options: object = {}) {
  const log = createEtcdSharedLog(memoryEtcd({ clock: Date }).connect, null)
  const root = tempDir()
  const { open, joinWorker } = replicasIn({ options: () => ({ log }) })
  const first = await open({ directory: join(root, 'first'), ...options })
  const addManager = async (): Promise<Manager> => {
    const { token } = await first.tokens.create({ role: 'manager' })
    const added = await open({ directory: join(root, 'second'), managers: [first.address], token })
    await first.sync()
    return added
  }
  return { first, addManager, joinWorker }
}

const openSteps = async ({ nodes }: Manager, id: string, change: boolean): Promise<readonly string[]> =>
  (await nodes.blastRadius(id, { change })).flatMap(({ kind, done }) => (done === true ? [] : kind))

describe('the blast radius of a former manager', { timeout: 60_000 }, () => {
  it.each(['demote', 'evict'] as const)("lists a manager's steps after %s, and never takes them", async (retire) => {
    const { first, addManager } = await startOnEtcd()
    const stolen = await addManager()
    const token = await stolen.tokens.create({ role: 'worker' })
    await stolen.secrets.create({ name: 'db', value: 'heron' })
    await first.nodes[retire](stolen.id)
    for (const change of [false, true, true])
      expect(await openSteps(first, stolen.id, change)).toEqual(expect.arrayContaining(['token', 'secret', 'lock']))
    expect(first.tokens.list().find(({ id }) => id === token.id)).toMatchObject({ state: 'live' })
  })

  it('is found for the removed founder, and not for a removed worker', async () => {
    const { first, addManager, joinWorker } = await startOnEtcd()
    const [second, worker] = [await addManager(), await joinWorker(first)]
    expect(await openSteps(first, worker.id.slice(0, 12), false)).toEqual(['identity'])
    expect(await openSteps(first, worker.id, true)).toEqual([])
    await second.nodes.evict(first.id)
    expect(await openSteps(second, first.id, false)).toContain('root')
    await expect(second.nodes.blastRadius(worker.id)).rejects.toThrowCode('NOT_FOUND')
  })

  it('is forgotten with its eviction, even if the audit trail still names it', async () => {
    const nodeId = parseNodeId('zzgzrbtkkntr2qw5vkdr57omt')
    const audit = { pages: [], lines: [JSON.stringify({ targets: [{ kind: 'node', id: nodeId, role: 'manager' }] })] }
    const isKnownIn = async (members: object) => {
      const store = { state: () => ({ audit, membership: members }) }
      return await isFormerManager({ engine: { kind: 'etcd' }, store } as never, nodeId)
    }
    const evicted = membership.evolve(membership.initial, { type: 'node-evicted', nodeId, reason: '', at: 0, until: 1 })
    expect(await isKnownIn(evicted)).toBe(true)
    expect(await isKnownIn(membership.evolve(evicted, { type: 'evictions-pruned', nodeIds: [nodeId] }))).toBe(false)
  })

  it("has only a worker's steps if the log is in a directory, which no other node could read", async () => {
    const directory = tempDir()
    const { open, joinWorker } = replicasIn({ options: () => ({ directory }) })
    const manager = await open()
    const node = await joinWorker(manager)
    await node.close()
    await manager.nodes.promote(node.id)
    await manager.nodes.demote(node.id)
    expect(await openSteps(manager, node.id, false)).toEqual(['identity'])
  })
})

describe('the root that a removed manager could read', { timeout: 60_000 }, () => {
  it('is replaced after two earlier rotations, and the last backup is then reported as outdated', async () => {
    const { first, addManager } = await startOnEtcd()
    for (let count = 0; count < 2; count += 1) await rotateRoot(first)
    const [stolen, leaked] = [await addManager(), first.ca.info().fingerprint]
    const warnings = async () => (await first.status()).cluster?.warnings.map(({ kind }) => kind) ?? []
    await first.backup(join(tempDir(), 'backup'))
    expect(await warnings()).not.toContain('backup-outdated')
    expect(await openSteps(first, stolen.id, true)).not.toContain('root')
    await first.root.rotated()
    expect(first.ca.info().fingerprint).not.toBe(leaked)
    expect(await warnings()).toContain('backup-outdated')
  })

  it('stays planned and open if it cannot cross-sign, although an earlier rotation is finishing', async () => {
    const { first, addManager } = await startOnEtcd()
    await first.root.rotate(await createOwnCa('root', { has: basicConstraints(true, 0) }))
    await first.root.rotated()
    expect(await openSteps(first, (await addManager()).id, true)).toContain('root')
    expect(first.root.status()).toMatchObject({ phase: 'planned', converged: 0, remaining: 1 })
    await expect(first.root.rotated({ signal: AbortSignal.timeout(100) })).rejects.toThrow(/timeout/)
  })

  it('stays an open step if the cluster issues from an imported intermediate', async () => {
    const { first, addManager } = await startOnEtcd({ ownCa: await createOwnCa('intermediate') })
    const steps = await first.nodes.blastRadius((await addManager()).id, { change: true })
    expect(steps.filter(({ kind, done }) => kind === 'root' && done !== true)).toMatchObject([
      { command: ['root', 'rotate', '--exposed'] },
    ])
  })
})

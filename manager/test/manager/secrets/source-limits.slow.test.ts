import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { directorySource } from 'leastwise/sources'
import { createTestbed } from 'leastwise/testing'
import { describe, expect, it, onTestFinished } from 'vitest'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { until } from '../../../../test/support/until.ts'
import { parseExternalSecretReference } from '../../../packages/manager/src/secrets/sources/sourced-reference.ts'
import { ROUND_MS, secretOf, sourceBench, storingSource } from '../../cluster/support/source-bench.ts'
import { kubeletVolume } from '../../support/kubelet-volume.ts'
import { leasingSource } from '../../support/leasing-source.ts'

/** A manager with several sources, and a node in each of the zones `api` and `web` whose tasks never end. */
async function cluster() {
  const bed = createTestbed()
  onTestFinished(bed.close)
  const volume = kubeletVolume()
  volume.write({ db: 'heron', cert: 'old', key: 'old' })
  const above = tempDir()
  symlinkSync(volume.directory, join(above, 'mounted'))
  symlinkSync('db', join(volume.directory, 'alias'))
  mkdirSync(join(above, 'plain'))
  writeFileSync(join(above, 'plain', 'db'), 'stork')
  const kept = storingSource({ db: 'heron', './db': 'heron' })
  const leased = leasingSource(bed.now)
  leased.values.set('app', 'app-%')
  /** One group in memory whose paths all have one value. `afterRead` runs once, before the next read answers. */
  const pair = { value: 'old', afterRead: null as (() => Promise<unknown>) | null }
  const readGroup = async (paths: readonly string[]) => {
    const { value, afterRead } = pair
    pair.afterRead = null
    await afterRead?.()
    return paths.map(() => secretOf(value))
  }
  const sources = {
    ...{ k8s: directorySource(volume.directory), above: directorySource(above), kept, twin: kept, leased },
    pair: { read: kept.read, groupOf: () => '', readGroup },
  }
  const manager = await bed.openManager({ directory: 'manager', listen: '127.0.0.1:0', sources })
  /** By the id of a task, each set of values that it had. */
  const seen = new Map<string, Set<string>>()
  for (const zone of ['api', 'web']) {
    const { token } = await manager.tokens.create({ role: 'worker', zone })
    const node = await bed.openNode({ directory: zone, managers: [manager.address], token })
    node.run(async (task) => {
      const files = task.spec as readonly string[]
      const sets = new Set<string>()
      seen.set(task.id, sets)
      const watch = async (file: string): Promise<void> => {
        for await (const _ of task.secrets.watch(file)) sets.add(files.map((one) => task.secret(one)).join(' '))
      }
      await Promise.all(files.map(watch))
    })
  }
  const run = async (zone: string, secrets: Record<string, string>, more: { readonly service?: string } = {}) =>
    await manager.tasks.create({ zone, secrets, spec: Object.keys(secrets), ...more }, { readyWithinMs: 30_000 })
  const setsOf = async ({ id }: { readonly id: string }, last: string) =>
    await until(last, () => seen.get(id)?.has(last) === true && [...(seen.get(id) ?? [])])
  return { bed, manager, volume, kept, leased, pair, run, setsOf }
}

describe('zone and service restrictions on a secret from an external source', () => {
  it('a task cannot bypass a zone restriction by spelling the source path differently, or by using another source for the same value', async () => {
    const { manager, volume, run, setsOf } = await cluster()
    await manager.secrets.create({ name: 'db', from: 'k8s:db', zone: 'api' })
    await manager.secrets.create({ name: 'kept', from: 'kept:db', zone: 'api' })
    volume.write({ db: 'heron' })
    const spellings = ['k8s:db', 'k8s:./db', 'k8s:db/', 'k8s:x/../db', 'k8s:alias', 'above:mounted//db']
    for (const db of [...spellings, 'above:mounted/..data/db', 'kept:./db', 'twin:db'])
      await expect(run('web', { db }), db).rejects.toThrowCode('SECRET_WRONG_ZONE')
    await setsOf(await run('api', { db: 'k8s:alias' }), 'heron')
    await setsOf(await run('web', { db: 'above:plain/db' }), 'stork')
  })

  it('a task without a zone that reads a zone-restricted source path is assigned to a node in the permitted zone', async () => {
    const { manager, run } = await cluster()
    await manager.secrets.create({ name: 'db', from: 'k8s:db', zone: 'api' })
    const { nodeId } = await run('api', { db: 'db' })
    expect(await manager.tasks.create({ spec: [], secrets: { db: 'k8s:db' } })).toMatchObject({ nodeId })
  })

  it('a service restriction applies to a dynamic secret, and no lease is created for a refused task', async () => {
    const { manager, leased, run, setsOf } = await cluster()
    await manager.secrets.create({ name: 'app', from: 'leased:app', service: 'shop' })
    await expect(run('web', { db: 'leased:app' })).rejects.toThrow(/limits of the secret app hold for its source/)
    await expect(run('web', { db: 'leased:app' }, { service: 'blog' })).rejects.toThrowCode('SECRET_WRONG_SERVICE')
    await setsOf(await run('web', { db: 'leased:app' }, { service: 'shop' }), 'app-2')
    expect(leased.leases.size).toBe(2)
  })

  it("a task cannot bypass a zone restriction by naming another task's copy of the secret", async () => {
    const { manager, run } = await cluster()
    await manager.secrets.create({ name: 'db', from: 'kept:db', zone: 'api' })
    const { id } = await run('api', { db: 'kept:db' })
    await expect(run('web', { db: `${id}.1` })).rejects.toThrowCode('SECRET_WRONG_ZONE')
  })

  it('if a source cannot resolve the path of a restricted secret, only the tasks that use that source are blocked', async () => {
    const { clock, store, start } = await sourceBench()
    const [first, second] = [storingSource({ db: 'heron' }), storingSource({ db: 'stork' })]
    const limited = { id: 'db', name: 'db', value: Uint8Array.of(1), zones: ['api'], now: clock.now() }
    const labels = { 'leastwise.from': 'first:db' }
    await store.commit(() => [{ part: 'secrets', command: { type: 'create', ...limited, labels } }])
    const manager = start({ first: { ...first, locate: async () => await Promise.reject(new Error('down')) }, second })
    const take = async (from: string) => {
      const references = [parseExternalSecretReference(`source=${from},target=db`)]
      await manager.takeForTask(
        references,
        { id: 'task', place: () => 'node' },
        async () => await Promise.resolve(null),
      )
    }
    await take('second:db')
    await expect(take('first:other')).rejects.toThrowCode('SOURCE_FAILED')
    expect(second.asked).toEqual(['db'])
  })

  it('a task can read a zone-restricted source path in a second zone only if another secret allows that path in the second zone', async () => {
    const { manager, run } = await cluster()
    await manager.secrets.create({ name: 'db', from: 'k8s:db', zone: 'api' })
    await manager.secrets.create({ name: 'open', from: 'k8s:alias' })
    await expect(run('web', { db: 'k8s:db' })).rejects.toThrowCode('SECRET_WRONG_ZONE')
    expect(manager.secrets.explain('db').readers).toContainEqual({
      ...{ kind: 'workers', zone: 'web', count: 1 },
      why: 'a task that is started there can get the same value from the source k8s:alias (secret open)',
    })
    await manager.secrets.create({ name: 'web', from: 'k8s:db', zone: 'web' })
    expect((await run('web', { db: 'k8s:db' })).secrets).toEqual([{ name: 'k8s:db', target: 'db' }])
  })

  it("a task outside a secret's zone gets no new values from the source, even if the task started before the zone was restricted", async () => {
    const { bed, manager, kept, run, setsOf } = await cluster()
    const early = await run('web', { db: 'kept:db' })
    await manager.secrets.create({ name: 'db', from: 'kept:db', zone: 'api' })
    expect(manager.secrets.explain('db').readers).toContainEqual({
      ...{ kind: 'task', id: early.id, nodeId: early.nodeId },
      why: 'it has the same value from the source kept:db as file db',
    })
    kept.values['db'] = 'crane'
    await bed.advance(ROUND_MS)
    await setsOf(await run('api', { db: 'db' }), 'crane')
    expect(manager.secrets.inspect(`${early.id}.1`).valueVersion).toBe(1)
  })
})

describe('secret files from one volume', () => {
  it("a task never gets a mix of old and new files, either at the task's start or after the volume is updated", async () => {
    const { bed, manager, volume, run, setsOf } = await cluster()
    await manager.secrets.create({ name: 'cert', from: 'k8s:cert' })
    await manager.secrets.create({ name: 'key', from: 'k8s:key' })
    const named = await run('api', { cert: 'cert', key: 'key' })
    await setsOf(named, 'old old')
    volume.write({ cert: 'two', key: 'two' })
    const mixed = await run('api', { cert: 'cert', key: 'k8s:key' })
    const own = await run('web', { cert: 'k8s:cert', key: 'k8s:key' })
    for (const task of [named, mixed, own]) await setsOf(task, 'two two')
    volume.write({ cert: 'new', key: 'new' })
    // The clock passes the deadline of the read, which takes real time.
    await bed.advance(1.5 * ROUND_MS)
    expect(manager.secrets.inspect('cert').valueVersion).toBe(3)
    expect(await setsOf(named, 'new new')).toEqual(['old old', 'two two', 'new new'])
    for (const task of [mixed, own]) expect(await setsOf(task, 'new new')).toEqual(['two two', 'new new'])
  })
})

describe('a task that gets a certificate from a stored secret and the matching key from an external source', () => {
  it('the task starts with the new certificate and key if the certificate changes while the key is being read', async () => {
    const { manager, pair, run, setsOf } = await cluster()
    await manager.secrets.create({ name: 'cert', from: 'pair:cert' })
    pair.afterRead = async () => {
      pair.value = 'new'
      await manager.secrets.create({ name: 'ca', from: 'pair:ca' })
    }
    expect(await setsOf(await run('api', { cert: 'cert', key: 'pair:key' }), 'new new')).toEqual(['new new'])
  })

  it('a task that starts while the source is being polled gets the new certificate and key in one update', async () => {
    const { bed, manager, pair, run, setsOf } = await cluster()
    await manager.secrets.create({ name: 'cert', from: 'pair:cert' })
    const started = new Promise<{ readonly id: string }>((resolve) => {
      pair.value = 'new'
      pair.afterRead = async () => {
        pair.value = 'old'
        const task = await run('api', { cert: 'cert', key: 'pair:key' })
        await setsOf(task, 'old old')
        pair.value = 'new'
        resolve(task)
      }
    })
    await bed.advance(ROUND_MS)
    expect(await setsOf(await started, 'new new')).toEqual(['old old', 'new new'])
  })
})

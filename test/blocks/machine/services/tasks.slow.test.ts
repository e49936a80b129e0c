// What a worker does for a task with a service, and `task.onChange`.
import { once } from 'node:events'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { selfSignedRoot } from 'leastwise/identity'
import { systemPorts } from 'leastwise/identity/node'
import { receiveSecrets } from 'leastwise/secrets/node'
import { describe, expect, it, vi } from 'vitest'
import { requires } from '../../../support/probes.ts'
import { until } from '../../../support/until.ts'
import { wrong } from '../support.ts'
import { filesOf, joinNode, keyService, newStorage, openReplica, openWorker } from './support.ts'

describe('a task with a service', requires('tmpfs'), () => {
  it('begins when its files exist, and holds up no other task', async () => {
    const { key, hooks } = keyService()
    const replica = await openReplica(newStorage(), { key, root: (await selfSignedRoot(key, systemPorts)).pem })
    const worker = await openWorker(replica)
    hooks.before = async () => await Promise.reject(new Error('the key service is down'))
    const starting = worker.start('web')
    await until('the report of the failure', () => worker.errors.length > 0)
    await replica.secrets.grant({ taskId: 'plain', nodeId: worker.nodeId, files: {} })
    await until('the other task', () => worker.tasks.has('plain'))
    expect(worker.tasks.has('web')).toBe(false)
    expect(readdirSync(worker.tasks.get('plain')!.directory)).toEqual([])

    hooks.before = () => undefined
    expect(readdirSync((await starting).directory).sort()).toEqual([
      'service-ca.pem',
      'service-evictions',
      'service.pem',
    ])
  })

  it('has its name in task.service, which is undefined for another task', async () => {
    const replica = await openReplica()
    const worker = await openWorker(replica)
    expect(await worker.start('web', { taskId: 'shop-1' })).toMatchObject({ taskId: 'shop-1', service: 'web' })
    await replica.secrets.grant({ taskId: 'plain', nodeId: worker.nodeId, files: {} })
    expect(await until('the other task', () => worker.tasks.get('plain') ?? null)).toHaveProperty('service', undefined)
  })

  it('has its receipt in the next poll', async () => {
    const replica = await openReplica()
    const worker = await openWorker(replica)
    await replica.secrets.put('db', 'value')
    await worker.start('web', { files: { password: 'db' } })
    const timeOf = (name: string) => replica.events.find(({ event }) => event === name)?.at ?? null
    const receivedAt = await until('the receipt', () => timeOf('secrets-received'))
    // A poll without the receipt would wait for ten seconds.
    expect(receivedAt - timeOf('service-certificate-issued')!).toBeLessThan(8000)
  })

  it('gets evictions while it stops after its release, and asks for no certificate', async () => {
    const replica = await openReplica()
    const worker = await openWorker(replica, 'pay', undefined, { stopGraceMs: 300_000 })
    const stranger = await joinNode(replica)
    const task = await worker.start('web')
    const formerFiles = filesOf(task)
    const readEvictions = () => readFileSync(join(task.directory, 'service-evictions'), 'hex')
    const formerEvictions = readEvictions()
    await replica.secrets.release('web')
    await until('the signal of the task', () => task.signal.aborted)

    // A renewal of the node renews each service that is still granted.
    await worker.identity.renewNow()
    await replica.ca.evict(stranger.nodeId)
    await until('the eviction', () => readEvictions() !== formerEvictions)
    expect(filesOf(task)).toEqual(formerFiles)
    expect(worker.errors).toEqual([])
  })

  it('never starts over an own transport, and onError says why', async () => {
    const replica = await openReplica()
    const identity = await joinNode(replica)
    await replica.secrets.grant({ taskId: 'web', nodeId: identity.nodeId, files: {}, service: 'web' })
    const stop = new AbortController()
    const [run, onError] = [vi.fn(), vi.fn((_error: unknown) => stop.abort())]
    const ask = async (after: string) => await replica.secrets.assignments(identity, after)
    await receiveSecrets({ identity, ask, run, onError, signal: stop.signal })
    expect(String(onError.mock.calls[0]?.[0])).toContain('needs an identity with url')
    expect(run).not.toHaveBeenCalled()
  })
})

describe('task.onChange', requires('tmpfs'), () => {
  it('names new values and certificates, but no eviction and no repeated value', async () => {
    const replica = await openReplica()
    const [worker, stranger] = [await openWorker(replica), await joinNode(replica)]
    await replica.secrets.put('db', 'first')
    const task = await worker.start('web', { files: { b: 'db', a: 'db' } })
    const changes: (readonly string[])[] = []
    expect(() => task.onChange(wrong(undefined))).toThrow(TypeError)
    task.onChange(async () => await Promise.reject(new Error('a faulty listener')))
    task.onChange((names) => changes.push(names))

    const readEvictions = () => readFileSync(join(task.directory, 'service-evictions'), 'hex')
    const evictions = readEvictions()
    await replica.ca.evict(stranger.nodeId)
    await until('the eviction', () => readEvictions() !== evictions)
    await replica.secrets.put('db', 'first')
    await replica.secrets.put('db', 'second')
    await until('the new value', () => changes.length === 1)
    await worker.identity.renewNow()
    await until('the new certificate', () => changes.length === 2)
    expect(changes).toEqual([['a', 'b'], ['service.pem']])
    expect(worker.errors).toContainEqual(new Error('a faulty listener'))
    expect(task.signal.aborted).toBe(false)
  })

  it('is called when an isolated program can read the new value', requires('namespaces'), async () => {
    const replica = await openReplica()
    await replica.secrets.put('db', 'value 0\n')
    const files = Object.fromEntries(Array.from({ length: 200 }, (_, index) => [`file-${index}`, 'db']))
    const task = await (await openWorker(replica)).start('web', { files })
    const script = 'while read -r _; do cat "$LEASTWISE_SECRETS_DIR/file-0"; done'
    const { child } = await task.start('sh', ['-c', script], { stdio: ['pipe', 'pipe', 'ignore'] })
    task.onChange(() => child.stdin!.write('\n'))
    const lines = createInterface({ input: child.stdout! })
    for (const value of ['value 1', 'value 2', 'value 3']) {
      const reading = once(lines, 'line')
      await replica.secrets.put('db', `${value}\n`)
      expect(await reading).toEqual([value])
    }
  })
})

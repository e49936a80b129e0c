// These tests use no disk, no database and no network. Secrets go to a tmpfs. Days pass in a moment.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { existsSync, readFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { createManualClock, memoryStore } from 'leastwise/identity/node'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { type Body, openServer, openWorker, type Post } from './own-transport.js'

const HOUR_MS = 3_600_000

/** Opens two servers on one store. Workers call the second one. */
async function setUp(t: TestContext) {
  const clock = createManualClock()
  const shared = { store: memoryStore(), unlockKey: generateUnlockKey(), clock }
  const one = await openServer({ store: memoryStore(), clock }, shared)
  const two = await openServer({ store: memoryStore(), clock }, shared)
  const [stop, ends] = [new AbortController(), [] as Promise<unknown>[]]
  t.after(async () => {
    stop.abort()
    await Promise.all(ends)
    await Promise.all([one.close(), two.close()])
  })

  async function startWorker(invitation: { token: string; trustBundle: string }) {
    // Without TLS, the test says who calls.
    const peerOf = () => ({ nodeId: me.nodeId, clusterId: me.clusterId, role: me.role }) as never
    const post: Post = (path, body) => two.answer(path, body as Body, peerOf)
    const { me, work } = await openWorker({ store: memoryStore(), clock, ...invitation }, post)
    /** The directory of each task that has started. */
    const tasks = new Map<string, string>()
    const ended = work(({ taskId, directory, signal }) => {
      tasks.set(taskId, directory)
      return once(signal, 'abort')
    }, stop.signal)
    ends.push(ended)
    const read = (taskId: string) => tasks.has(taskId) && readFileSync(`${tasks.get(taskId)}/card`, 'utf8')
    const grant = (taskId: string) => one.secrets.grant({ taskId, nodeId: me.nodeId, files: { card: 'card' } })
    return { me, tasks, ended, read, grant }
  }
  /** Repeats the check while seconds pass, because renewals and deliveries run in the background. */
  async function until(isDone: () => boolean): Promise<void> {
    for (const end = Date.now() + 60_000; !isDone(); await pause(20)) {
      assert.ok(Date.now() < end, `this did not happen: ${isDone}`)
      await clock.advance(1000)
    }
  }
  await one.secrets.put('card', '4242', { zones: ['pay'] })
  return { clock, one, two, startWorker, until }
}

test('a secret reaches only a task in its zone, follows a change, and ends with the task', async (t) => {
  const { one, startWorker, until } = await setUp(t)
  const [pay, web] = [await startWorker(await one.invite('pay')), await startWorker(await one.invite('web'))]
  await assert.rejects(web.grant('bill'), { code: 'SECRET_WRONG_ZONE' })
  await pay.grant('bill')
  await until(() => pay.read('bill') === '4242')
  await one.secrets.put('card', '5555')
  await until(() => pay.read('bill') === '5555')
  await one.secrets.release('bill')
  await until(() => !existsSync(pay.tasks.get('bill')!))
  assert.equal(web.tasks.size, 0)
})

test('a worker whose certificate has expired returns without a token, and its task keeps its secret', async (t) => {
  const { clock, one, startWorker, until } = await setUp(t)
  const worker = await startWorker(await one.invite('pay'))
  await worker.grant('bill')
  await until(() => worker.read('bill') === '4242')
  await clock.advance(72 * HOUR_MS)
  await until(() => worker.me.expiresAt > clock.now())
  assert.equal(worker.read('bill'), '4242')
})

test('an evicted worker wipes its files, and its task moves to another worker', async (t) => {
  const { one, startWorker, until } = await setUp(t)
  const [first, second] = [await startWorker(await one.invite('pay')), await startWorker(await one.invite('pay'))]
  await first.grant('bill')
  await until(() => first.read('bill') === '4242')
  await one.ca.evict(first.me.nodeId)
  await second.grant('bill')
  await until(() => second.read('bill') === '4242')
  assert.deepEqual([await first.ended, existsSync(first.tasks.get('bill')!)], ['evicted', false])
})

test('a machine gets no certificate if its token is revoked while the CA signs', async (t) => {
  const { one, two, startWorker } = await setUp(t)
  const { id, token } = await one.tokens.create({ role: 'worker' })
  const { sign } = two.ca
  t.mock.method(two.ca, 'sign', async (...request: Parameters<typeof sign>) => {
    await one.tokens.revoke(id)
    return await sign(...request)
  })
  await assert.rejects(startWorker({ token, trustBundle: one.ca.trustBundle }), { code: 'TOKEN_REVOKED' })
})

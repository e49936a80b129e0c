// These tests use no disk, no database and no network. Secrets go to a tmpfs. Days pass in a moment.
import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { type TestContext, test } from 'node:test'
import { setTimeout as pause } from 'node:timers/promises'
import { type Identity, memoryStore } from 'leastwise/identity/node'
import { createManualClock } from 'leastwise/testing'
import { generateUnlockKey } from 'leastwise/tokens/node'
import { openManager } from './manager.js'
import { type Call, rootName, type Sender } from './protocol.js'
import { openWorker } from './worker.js'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS

/** Opens two managers on one store. */
async function setUp(t: TestContext) {
  const [clock, store, key] = [createManualClock(), memoryStore(), generateUnlockKey()]
  const startManager = async (unlockKey = [key], home = { store: memoryStore() }) => {
    const manager = await openManager({ store, home, unlockKey, clock, lifetimeMs: DAY_MS })
    t.after(manager.close)
    return { ...manager, home, ask: async (command: string) => JSON.parse(await manager.operate(command)) }
  }
  const [one, two] = await Promise.all([startManager(), startManager()])

  // TLS uses the system's clock, so a worker calls the handlers directly. The tests with processes cover `peerOf`.
  const startWorker = async (manager: typeof one, invitation: object) => {
    let me: Identity | undefined
    const sender: Sender = () => ({ nodeId: me!.nodeId, role: me!.role })
    const call: Call = async (_, method, message) => await manager.handlers[method](message, sender)
    /** The directory of each running task. */
    const tasks = new Map<string, string>()
    const startTask = (id: string, directory: string) => {
      tasks.set(id, directory)
      return () => void tasks.delete(id)
    }
    const home = { store: memoryStore() }
    const worker = await openWorker({ home, call, invitation, clock, startTask, log: () => {} })
    me = worker.me
    t.after(worker.close)
    return { ...worker, tasks }
  }
  /** Repeats the check while seconds pass, because renewals run in the background. */
  const until = async (isDone: () => boolean | Promise<boolean>): Promise<void> => {
    for (const end = Date.now() + 60_000; !(await isDone()); await pause(20)) {
      assert.ok(Date.now() < end, `this did not happen: ${isDone}`)
      await clock.advance(1000)
    }
  }
  return { clock, key, one, two, startManager, startWorker, until }
}

test('an invitation of one manager works once, also at the other manager', async (t) => {
  const { one, two, startWorker } = await setUp(t)
  const invitation = await one.ask('invite')
  assert.equal((await startWorker(two, invitation)).me.role, 'worker')
  await assert.rejects(startWorker(one, invitation), { code: 'TOKEN_EXHAUSTED' })
})

test('a secret of one manager reaches only its task through the other manager, and follows each change', async (t) => {
  const { one, two, startWorker } = await setUp(t)
  const [worker, other] = [
    await startWorker(two, await one.ask('invite')),
    await startWorker(two, await one.ask('invite')),
  ]
  for (const command of ['secret db correct  horse', 'secret mail 1234']) await one.ask(command)
  for (const command of [`run shop ${worker.me.nodeId} db`, `run post ${worker.me.nodeId} mail`]) await one.ask(command)
  for (const each of [worker, other]) await each.poll()
  const directory = worker.tasks.get('shop')!
  assert.deepEqual([readdirSync(directory), other.tasks.size], [['db'], 0])
  assert.equal(readFileSync(`${directory}/db`, 'utf8'), 'correct  horse')

  await one.ask('secret db battery staple')
  await worker.poll()
  assert.equal(readFileSync(`${directory}/db`, 'utf8'), 'battery staple')
  await one.ask('stop shop')
  await worker.poll()
  assert.deepEqual([[...worker.tasks.keys()], existsSync(directory)], [['post'], false])
})

test('an invitation expires after an hour', async (t) => {
  const { clock, one, startWorker } = await setUp(t)
  const invitation = await one.ask('invite')
  await clock.advance(HOUR_MS + 1)
  await assert.rejects(startWorker(one, invitation), { code: 'TOKEN_EXPIRED' })
})

test('managers and a worker renew their certificates for a week', async (t) => {
  const { clock, one, two, startWorker, until } = await setUp(t)
  const worker = await startWorker(two, await one.ask('invite'))
  for (const end = clock.now() + 7 * DAY_MS; clock.now() < end; ) {
    await clock.advance(22 * HOUR_MS)
    await until(() => [one, two, worker].every(({ me }) => me.expiresAt > clock.now() + 23 * HOUR_MS))
    await worker.poll()
  }
})

test('a promoted worker renews as a manager after its next poll', async (t) => {
  const { one, two, startWorker, until } = await setUp(t)
  const { me, poll } = await startWorker(two, await one.ask('invite'))
  await one.ask(`promote ${me.nodeId}`)
  await poll()
  await until(() => me.role === 'manager')
})

test('a worker that one manager has evicted cannot renew at the other manager', async (t) => {
  const { one, two, startWorker } = await setUp(t)
  const { me } = await startWorker(two, await one.ask('invite'))
  await one.ask(`evict ${me.nodeId}`)
  await assert.rejects(me.renewNow(), { code: 'NODE_EVICTED' })
})

test('a root rotation waits for a silent worker until its eviction', async (t) => {
  const { one, two, startWorker, until } = await setUp(t)
  const [worker, silent] = [
    await startWorker(one, await one.ask('invite')),
    await startWorker(two, await one.ask('invite')),
  ]
  await silent.me.close()
  const { nextRoot } = await one.ask('rotate')
  await until(async () => {
    await worker.poll()
    const { nodes } = await two.ask('status')
    const late = nodes.filter((node: { delaysRotation: boolean }) => node.delaysRotation)
    return late.length === 1 && late[0].nodeId === silent.me.nodeId
  })
  await two.ask(`evict ${silent.me.nodeId}`)
  await worker.poll()
  assert.deepEqual([(await two.ask('status')).root, rootName(worker.me.trustBundle)], [nextRoot, nextRoot])
})

test('after a new unlock key, a manager with only the former key stops signing until its restart', async (t) => {
  const { key, one, two, startManager, startWorker } = await setUp(t)
  const { me } = await startWorker(two, await one.ask('invite'))
  const next = generateUnlockKey()
  await one.close()
  const restarted = await startManager([next, key], one.home)
  await assert.rejects(me.renewNow(), { code: 'KEY_FILE_WRONG_KEY' })

  await two.close()
  await startWorker(await startManager([next, key], two.home), await restarted.ask('invite'))
  await assert.rejects(startManager([key]), { code: 'KEY_FILE_WRONG_KEY' })
})

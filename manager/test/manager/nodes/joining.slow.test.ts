import { existsSync, mkdirSync, readdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { systemProcesses } from '../../../../blocks/worker/src/processes/task-processes.ts'
import { until } from '../../../../test/support/until.ts'
import type { NodeAnswer } from '../../../packages/contract/src/answers/nodes.ts'
import type { NewTokenAnswer, TokenAnswer } from '../../../packages/contract/src/answers/tokens.ts'
import { deliveryRoots, type Manager, run, Sandbox } from '../../cluster/support/cluster-processes.ts'
import { answerOf, type Outcome, refusalCode } from '../../cluster/support/operator-command.ts'

const isAlive = (pid: number): boolean => {
  try {
    process.kill(pid, 0)
    return true
  } catch {
    return false
  }
}

let sandbox: Sandbox
let manager: Manager

beforeAll(async () => {
  sandbox = new Sandbox()
  manager = await sandbox.manager()
})
afterAll(async () => {
  await sandbox[Symbol.asyncDispose]()
})

const tokenOf = async (...args: readonly string[]): Promise<NewTokenAnswer> =>
  await answerOf(await manager.operate(['token', ...args]))
const nodes = async (): Promise<readonly NodeAnswer[]> => await manager.call('node/ls')

/** Tries to join with a token that must be refused. */
async function refusedJoin(
  name: string,
  token: string,
  address = manager.address,
  ...more: readonly string[]
): Promise<Outcome> {
  const data = sandbox.path(name)
  const outcome = await run(['worker', '--data', data, '--join', address, '--token', token, '--json', ...more])
  const [, , , secret = ''] = token.split('-')
  expect(outcome.stdout + outcome.stderr).not.toContain(secret)
  expect(existsSync(data), 'the refused worker left its data directory').toBe(false)
  return outcome
}

describe.concurrent('a joining worker', () => {
  it('a single-use token admits the first worker, and the second worker is refused', async () => {
    const { token, id } = await tokenOf('create', 'worker', '--uses', '1')
    const worker = await sandbox.worker(manager, 'once', { token })
    expect((await nodes()).find((node) => node.id === worker.nodeId)).toMatchObject({ role: 'worker', state: 'ready' })
    expect(refusalCode(await refusedJoin('once-more', token))).toBe('JOIN_TOKEN_REJECTED')
    const listed = await manager.call<readonly TokenAnswer[]>('token/ls')
    expect(listed.find((one) => one.id === id)).toMatchObject({ state: 'exhausted', uses: 1, maxUses: 1 })
  })

  it('a worker refuses a data directory that another worker is using, and changes no file there', async () => {
    const { token } = await tokenOf('create', 'worker')
    const worker = await sandbox.worker(manager, 'taken', { token })
    const data = sandbox.path('taken')
    // The last of its files: what it is told about others that were thrown out.
    await until('the worker has all its files', () => Promise.resolve(existsSync(join(data, 'evictions'))))
    const before = readdirSync(data).sort()
    const second = await run(['worker', '--data', data, '--join', manager.address, '--json'])
    expect(refusalCode(second)).toBe('ALREADY_RUNNING')
    expect(readdirSync(data).sort()).toEqual(before)
    expect((await nodes()).find((node) => node.id === worker.nodeId)).toMatchObject({ state: 'ready' })
  })

  it('a worker with a revoked token is refused', async () => {
    const { token, id } = await tokenOf('create', 'worker')
    answerOf(await manager.operate(['token', 'revoke', id]))
    expect(refusalCode(await refusedJoin('revoked', token))).toBe('JOIN_TOKEN_REJECTED')
  })

  it('a worker with an expired token is refused', async () => {
    const { token, expiresAt } = await tokenOf('create', 'worker', '--ttl', '1s')
    await pause(Math.max(0, (expiresAt ?? 0) - Date.now()))
    expect(refusalCode(await refusedJoin('expired', token))).toBe('JOIN_TOKEN_REJECTED')
  })

  it('a worker is refused if its token has a secret that the manager never issued', async () => {
    const wrong = manager.workerToken.replace(/[0-9a-z]{25}$/, 'a'.repeat(25))
    expect(refusalCode(await refusedJoin('wrong', wrong))).toBe('JOIN_TOKEN_REJECTED')
  })

  it('a worker does not send its token to a manager of a different cluster', async () => {
    const other = manager.workerToken.replace(/^SWMTKN-1-[0-9a-z]{50}/, `SWMTKN-1-${'1'.repeat(50)}`)
    expect(refusalCode(await refusedJoin('foreign', other))).toBe('CA_DIGEST_MISMATCH')
  })

  it('a worker keeps retrying while no manager answers, and stops at once on SIGTERM', async () => {
    await using quiet = new Sandbox()
    const started = quiet.start([
      'worker',
      '--data',
      quiet.path('w'),
      '--join',
      '127.0.0.1:1',
      '--token',
      manager.workerToken,
    ])
    // The directory is made after the process has begun to listen for signals.
    await until('the first try', () => existsSync(quiet.path('w')))
    // It tries again for a while; being told to stop ends that at once.
    const outcome = await started.kill('SIGTERM')
    expect({ code: outcome.code, stderr: outcome.stderr }).toEqual({ code: 0, stderr: '' })
    expect(readdirSync(quiet.directory)).toEqual([])
  })

  it('a worker refuses a secrets directory that is not on an in-memory file system, before using its join token', async () => {
    const { token, id } = await tokenOf('create', 'worker', '--uses', '1')
    const onDisk = sandbox.path('on-disk')
    const outcome = await refusedJoin('no-memory', token, manager.address, '--secrets', onDisk)
    expect(refusalCode(outcome)).toMatch(/^(NOT_TMPFS|MOUNT_UNSAFE)$/)
    expect(existsSync(onDisk)).toBe(false)
    expect((await manager.call<readonly TokenAnswer[]>('token/ls')).find((one) => one.id === id)?.uses).toBe(0)
    const link = await refusedJoin('below-nothing', token, manager.address, '--secrets', '/dev/shm/no-such-place/here')
    expect(refusalCode(link)).toMatch(/^MOUNT_(FAILED|UNSAFE)$/)
  })

  it('a worker uses the given secrets directory on tmpfs, and removes the directory on exit', async () => {
    const place = `/dev/shm/leastwise-chosen-${process.pid}`
    const data = sandbox.path('chooser')
    const started = sandbox.start([
      'worker',
      '--data',
      data,
      '--join',
      manager.address,
      '--token',
      manager.workerToken,
      '--secrets',
      place,
    ])
    expect((await started.wait('delivery'))['root']).toBe(place)
    await started.wait('session')
    await started.kill('SIGTERM')
    expect(existsSync(place)).toBe(false)
  })
})

describe('join token rotation', () => {
  it('an old token stays valid only during the overlap period of a rotation', async () => {
    const old = await tokenOf('create', 'worker')
    const fresh = await tokenOf('rotate', 'worker', '--overlap', '1h')
    const states = async (): Promise<ReadonlyMap<string, string>> =>
      new Map((await manager.call<readonly TokenAnswer[]>('token/ls')).map(({ id, state }) => [id, state]))
    expect((await states()).get(old.id)).toBe('live')
    await sandbox.worker(manager, 'in-overlap', { token: old.token })
    const third = await tokenOf('rotate', 'worker')
    const after = await states()
    expect([after.get(old.id), after.get(fresh.id), after.get(third.id)]).toEqual(['revoked', 'revoked', 'live'])
    expect(refusalCode(await refusedJoin('after-overlap', old.token))).toBe('JOIN_TOKEN_REJECTED')
    // Managers' tokens are another matter.
    expect([...after.values()].filter((state) => state === 'live')).toHaveLength(2)
  })
})

describe('a worker that has joined', () => {
  it('a worker keeps its identity when it restarts without a token', async () => {
    const { token } = await tokenOf('create', 'worker')
    const worker = await sandbox.worker(manager, 'restarted', { token })
    expect((await worker.process.kill('SIGTERM')).code).toBe(0)
    expect(deliveryRoots(worker.nodeId)).toEqual([])
    const again = await sandbox.worker(manager, 'restarted', { token: null })
    expect(again.nodeId).toBe(worker.nodeId)
    expect(again.process.events.some(({ event }) => event === 'joined')).toBe(false)
  })

  it('a worker that restarts after SIGKILL removes the secret files that the killed process left on tmpfs', async () => {
    const { token } = await tokenOf('create', 'worker')
    const worker = await sandbox.worker(manager, 'killed', { token })
    await manager.call('secret/create', new TextEncoder().encode('left behind'), { name: 'left-behind' })
    const task = await manager.call<{ readonly id: string }>('task/run', {
      node: worker.nodeId,
      secrets: ['source=left-behind'],
      command: ['sleep', '60'],
    })
    const started = await worker.process.wait('task-started')
    const [root] = deliveryRoots(worker.nodeId)
    expect(readdirSync(root!)).toEqual([task.id])
    const killed = worker.process.kill('SIGKILL')
    const group = -Number(started['pid'])
    // In a namespace the task dies with its worker; elsewhere it goes here as with a machine that loses its power.
    if (started['isolation'] !== 'namespace') systemProcesses.kill(group, 'SIGKILL')
    await killed
    await until('the end of the task', () => !isAlive(group))
    answerOf(await manager.operate(['task', 'rm', task.id]))
    const again = await sandbox.worker(manager, 'killed', { token: null })
    expect(again.nodeId).toBe(worker.nodeId)
    expect(readdirSync(root!)).toEqual([])
  })

  it('an evicted worker stops, wipes its data and needs a new token to join again', async () => {
    const { token } = await tokenOf('create', 'worker')
    const worker = await sandbox.worker(manager, 'evicted', { token })
    await manager.call('secret/create', new TextEncoder().encode('taken back'), { name: 'taken-back' })
    await manager.call('task/run', { node: worker.nodeId, secrets: ['source=taken-back'], command: ['sleep', '60'] })
    const started = await worker.process.wait('task-started')
    const removed = answerOf<{ readonly cutSessions: number }>(await manager.operate(['node', 'rm', worker.nodeId]))
    expect(removed.cutSessions).toBeGreaterThan(0)
    const outcome = await worker.process.ended
    expect(refusalCode(outcome)).toBe('NODE_EVICTED')
    expect(worker.process.events.find(({ event }) => event === 'wiped')).toMatchObject({ held: 0, files: 0 })
    expect(deliveryRoots(worker.nodeId)).toEqual([])
    expect(() => process.kill(Number(started['pid']), 0)).toThrow('ESRCH')
    expect(existsSync(`${worker.data}/node.key`)).toBe(false)
    expect((await nodes()).some((node) => node.id === worker.nodeId)).toBe(false)
    const tasks = await manager.call<readonly { nodeId: string; state: string }[]>('task/ls')
    expect(tasks.filter(({ nodeId }) => nodeId === worker.nodeId).map(({ state }) => state)).toEqual(['orphaned'])
    const back = await run(['worker', '--data', worker.data, '--join', manager.address, '--json'])
    expect(refusalCode(back)).toBe('TOKEN_NEEDED')
  })

  it('a stopped worker is no longer listed as ready', async () => {
    const { token } = await tokenOf('create', 'worker')
    const worker = await sandbox.worker(manager, 'stopped', { token })
    await worker.process.kill('SIGTERM')
    await until(
      'the manager noticing',
      async () => (await nodes()).find(({ id }) => id === worker.nodeId)?.state !== 'ready',
    )
  })

  it('a worker does not start if other users can read its key file', async () => {
    mkdirSync(sandbox.path('unsafe'), { mode: 0o700 })
    writeFileSync(sandbox.path('unsafe/node.key'), 'x', { mode: 0o644 })
    const outcome = await run(['worker', '--data', sandbox.path('unsafe'), '--join', manager.address, '--json'])
    expect(refusalCode(outcome)).toBe('KEY_FILE_UNSAFE')
  })
})

import { createLocalJWKSet, jwtVerify } from 'jose'
import { createCsr } from 'leastwise/identity'
import { createNodeKey, systemClock } from 'leastwise/identity/node'
import { memoryLog } from 'leastwise/raftlog'
import type { AskForTaskIdentity } from 'leastwise/swarm'
import { describe, expect, it } from 'vitest'
import { requestIdentityFileContent } from '../../../packages/agent/src/identities/identity-requests.ts'
import { emptyCluster, snapshotEventsOf } from '../../../packages/manager/src/state/cluster-decider.ts'
import { applyEntry, decodeClusterSnapshot } from '../../../packages/manager/src/state/events/validate-events.ts'
import { buildEvictionCommands } from '../../../packages/manager/src/state/nodes/eviction-commands.ts'
import { findTask, listIdentityUses } from '../../../packages/manager/src/state/parts/tasks/task-list.ts'
import { openStore } from '../../../packages/manager/src/state/store.ts'
import { ensureTaskKeys } from '../../../packages/manager/src/tasks/identities/change-task-keys.ts'
import { formatOidcDocuments } from '../../../packages/manager/src/tasks/identities/discovery.ts'
import { createIdentityIssuer } from '../../../packages/manager/src/tasks/identities/issue-identity.ts'
import { idOf } from '../../cluster/support/fleet-support.ts'
import past from '../../vectors/cluster/past-identities.json' with { type: 'json' }
import stored from '../../vectors/cluster/task-identities.json' with { type: 'json' }

const NO_CSR = new Uint8Array()

/** Opens the stored sample: the workers 1 and 2, keys after one rotation, and the task `t1` on worker 1. */
async function openSample() {
  const log = memoryLog()
  await log.append(stored.entries.map((entry) => Buffer.from(entry)))
  const store = await openStore(log)
  const time = { now: stored.now }
  const issue = createIdentityIssuer({ store, now: () => time.now, announce: () => undefined })
  const ask = async (node: number, file = 'vault.jwt', csr: Uint8Array = NO_CSR, taskId = 't1') =>
    await issue(idOf(node), { taskId, file, csr })
  return { log, store, time, ask }
}

describe('requests for task identities', () => {
  const NOT_GRANTED = { refusal: 'IDENTITY_NOT_GRANTED' }

  it('the manager issues only identities that an active task of the calling node defines, and writes nothing to the state log', async () => {
    const { log, store, ask } = await openSample()
    const { lastIndex } = log
    expect(await ask(1)).toHaveProperty('credential')
    expect([await ask(2), await ask(1, 'other'), await ask(1, 'vault.jwt', NO_CSR, 't2')]).toEqual([
      NOT_GRANTED,
      NOT_GRANTED,
      NOT_GRANTED,
    ])
    expect(log.lastIndex).toBe(lastIndex)
    const end = {
      type: 'report',
      id: 't1',
      nodeId: idOf(1),
      state: 'complete',
      exitCode: 0,
      message: '',
      now: 0,
    } as const
    await store.commit(() => [{ part: 'tasks', command: end }])
    expect(await ask(1)).toEqual(NOT_GRANTED)

    const other = await openSample()
    await other.store.commit((state) => buildEvictionCommands(state, idOf(1), 'test', stored.now))
    expect(await other.ask(1)).toEqual(NOT_GRANTED)
  })

  it('the manager issues a task certificate only for a CSR with a valid signature', async () => {
    const { ask } = await openSample()
    const { der } = await createCsr(createNodeKey())
    expect(await ask(1, 'svid.pem', der)).toHaveProperty('credential')
    expect(await ask(1, 'svid.pem')).toEqual({ refusal: 'CSR_MALFORMED' })
    const changed = der.map((byte, at) => (at === der.length - 1 ? byte ^ 1 : byte))
    expect(await ask(1, 'svid.pem', changed)).toEqual({ refusal: 'CSR_SIGNATURE_INVALID' })
  })

  it('the manager rate-limits identity requests, even after its clock is set back', async () => {
    const { time, ask } = await openSample()
    const countAnswers = async (): Promise<number> => {
      const answers = await Promise.all(Array.from({ length: 30 }, async () => await ask(1)))
      expect(answers.at(-1)).toEqual({ refusal: 'IDENTITY_TOO_OFTEN' })
      return answers.filter((answer) => 'credential' in answer).length
    }
    expect(await countAnswers()).toBe(10)
    time.now -= 86_400_000
    expect(await countAnswers()).toBe(0)
    time.now += 20_000
    expect(await countAnswers()).toBe(2)
  })

  it('the manager never signs with withdrawn keys, and stores no new signing key while a removed manager can still read the state log', async () => {
    const { store, ask } = await openSample()
    await store.commit(() => [{ part: 'taskKeys', command: { type: 'withdraw' } }])
    expect(await ask(1)).toEqual({ refusal: 'TASK_KEYS_WITHDRAWN' })
    expect(formatOidcDocuments(store.state())['.well-known/jwks.json']).toBe('{"keys":[]}')
    const engine = { isPrivate: () => false } as never
    await expect(ensureTaskKeys({ store, engine, now: Date.now })).rejects.toThrowCode('TASK_KEYS_WITHDRAWN')
  })
})

it('a worker refuses a JWT for the wrong audience, and a task certificate for a key that the worker did not create', async () => {
  const { ask } = await openSample()
  const { signal } = new AbortController()
  const request = async (audience: string | null, answer: Awaited<ReturnType<AskForTaskIdentity>>) => {
    const file = { name: 'file', audience, lifetimeMs: 60_000 }
    return await requestIdentityFileContent(
      () => Promise.resolve(answer),
      { taskId: 't1', file },
      { clock: systemClock, signal },
    )
  }
  const [jwt, certificate] = [await ask(1), await ask(1, 'svid.pem', (await createCsr(createNodeKey())).der)]
  expect(await request('vault', jwt)).toHaveProperty('content')
  const text = { credential: 'echo hello', keyId: 'k' }
  for (const [audience, answer] of [
    ['cloud', jwt],
    ['vault', text],
    [null, text],
    [null, certificate],
  ] as const)
    await expect(request(audience, answer)).rejects.toThrowCode('TASK_INVALID')
})

it("the record of a removed task's identity can be read from the state log and from a snapshot", async () => {
  const { store } = await openSample()
  const { state } = applyEntry(store.state(), Buffer.from(JSON.stringify(past.entry)))
  const kept = [...snapshotEventsOf(state)].filter(({ part }) => part === 'tasks')
  expect(kept).toEqual(past.snapshot)
  const { tasks } = decodeClusterSnapshot(Buffer.from(JSON.stringify(past.snapshot)))
  expect(listIdentityUses(tasks, 0)).toEqual(past.snapshot.map(({ event }) => event.use))
})

it('stored task identities and their signing keys can be read from the state log and from a snapshot', async () => {
  const log = stored.entries.reduce((state, entry) => applyEntry(state, Buffer.from(entry)).state, emptyCluster)
  for (const state of [log, decodeClusterSnapshot(Buffer.from(stored.snapshot))]) {
    expect(findTask(state.tasks, 't1')?.identity).toEqual({ jwt: { 'vault.jwt': 'vault' }, certificate: 'svid.pem' })
    const store = { state: () => state, upToDate: () => Promise.resolve() } as never
    const issue = createIdentityIssuer({ store, now: Date.now, announce: () => undefined })
    const answer = await issue(idOf(1), { taskId: 't1', file: 'vault.jwt', csr: NO_CSR })
    const keys = JSON.parse(formatOidcDocuments(state)['.well-known/jwks.json']) as { keys: object[] }
    expect(keys.keys).toHaveLength(3)
    const { payload } = await jwtVerify('credential' in answer ? answer.credential : '', createLocalJWKSet(keys))
    expect(payload).toMatchObject({ iss: 'https://id.example', sub: 'spiffe://prod.example/service/shop' })
  }
})

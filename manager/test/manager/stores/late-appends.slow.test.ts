import { EtcdLogError, type SharedLog } from 'leastwise/raftlog-etcd'
import { describe, expect, it, vi } from 'vitest'
import { emptyCluster } from '../../../packages/manager/src/state/cluster-decider.ts'
import type { ClusterCommand } from '../../../packages/manager/src/state/cluster-state.ts'
import { applyEntry } from '../../../packages/manager/src/state/events/validate-events.ts'
import { createSharedLogCommitter } from '../../../packages/manager/src/stores/shared/shared-commits.ts'

const CREATE: ClusterCommand = {
  part: 'secrets',
  command: { type: 'create', id: 'a'.repeat(25), name: 'db', value: Uint8Array.of(1), labels: {}, now: 1 },
  now: 1,
}

function createCommitter(reader: object = {}, signal = new AbortController().signal) {
  let index = 0n
  const append = vi.fn(async (_entries: readonly Uint8Array[], { at }: { readonly at: bigint }) => ({
    last: (index = at),
  }))
  const done = async (): Promise<void> => await Promise.resolve()
  const waits = { upToDate: done, reached: done, beRemembered: done }
  const { commit, fence } = createSharedLogCommitter(
    { append } as unknown as SharedLog,
    { state: () => emptyCluster, index: () => index, broken: () => null, ...waits, ...reader },
    { beginWrite: undefined, signal },
  )
  return { commit, fence, append }
}

/** Returns a committer whose first append has failed for this cause, with an unknown outcome. */
async function afterFailure(cause: string) {
  const { commit, fence, append } = createCommitter()
  append.mockRejectedValueOnce(new EtcdLogError('APPEND_UNKNOWN', 'the store did not say', { cause: new Error(cause) }))
  await expect(commit(() => [CREATE])).rejects.toThrowCode('APPEND_UNKNOWN')
  return { commit, fence, append: append.mockClear() }
}

describe('a change that may be stored when the reader of the log stops', () => {
  const damage = new Error('a record is damaged')

  it('fails with APPEND_UNKNOWN after an append without an answer', async () => {
    const { commit, append } = createCommitter({ broken: vi.fn(() => damage).mockReturnValueOnce(null as never) })
    append.mockRejectedValueOnce(new EtcdLogError('APPEND_UNKNOWN', 'the store did not say'))
    await expect(commit(() => [CREATE])).rejects.toThrowCode('APPEND_UNKNOWN')
    await expect(commit(() => [CREATE])).rejects.toBe(damage)
  })

  it('fails with APPEND_UNKNOWN after a confirmed append', async () => {
    const broken = vi.fn(() => damage).mockReturnValueOnce(null as never)
    const { commit } = createCommitter({ broken, reached: () => Promise.reject(damage) }, AbortSignal.abort())
    await expect(commit(() => [CREATE])).rejects.toMatchObject({ code: 'APPEND_UNKNOWN', cause: damage })
  })
})

describe('a command without events on a shared log', () => {
  it('takes the index of an append that has timed out, with one empty entry', async () => {
    const { commit, append } = await afterFailure('Query read timeout')
    await commit(() => [])
    await commit(() => [])
    const written = append.mock.calls.map(([[entry], { at }]) => [at, applyEntry(emptyCluster, entry!).events])
    expect(written).toEqual([[1n, []]])
  })

  it.each<ClusterCommand>([
    {
      part: 'grants',
      command: { type: 'secret-revoked', secretId: 'a'.repeat(25), newest: 1, to: { zone: 'pay' } },
      now: 1,
    },
    { part: 'identityGrants', command: { type: 'revoke', service: 'shop', zone: 'pay', now: 1 } },
  ])('takes the next index if it revokes one of the $part, which another manager may have sent', async (revocation) => {
    const { commit, append } = createCommitter()
    await commit(() => [])
    await commit(() => [revocation])
    const written = append.mock.calls.map(([[entry], { at }]) => [at, applyEntry(emptyCluster, entry!).events])
    expect(written).toEqual([[1n, []]])
  })

  it('fails if it cannot take that index', async () => {
    const { commit, append } = await afterFailure('Query read timeout')
    append.mockRejectedValue(new EtcdLogError('ETCD_UNREACHABLE', 'no route'))
    await expect(commit(() => [])).rejects.toThrowCode('ETCD_UNREACHABLE')
  })

  it.each([
    'database or disk is full',
    'NOREPLICAS Not enough good replicas to write.',
    'MISCONF Redis is configured to save RDB snapshots',
  ])('writes nothing after a plain refusal of the database: %s', async (cause) => {
    const { commit, fence, append } = await afterFailure(cause)
    await fence()
    await commit(() => [])
    expect(append).not.toHaveBeenCalled()
  })
})

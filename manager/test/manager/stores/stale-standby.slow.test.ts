import { setImmediate } from 'node:timers/promises'
import { systemClock } from 'leastwise/identity/node'
import { expect, it, onTestFinished, vi } from 'vitest'
import { testStore } from '../../../../test/support/test-store.ts'
import { until } from '../../../../test/support/until.ts'
import { LOG_READ_INTERVAL_MS } from '../../../packages/manager/src/nodes/eviction/log-lag.ts'
import { createKeyValueClient } from '../../../packages/manager/src/stores/host/key-value-client.ts'
import { replicasIn } from '../../support/replicas.ts'

const READ_ONLY = new Error('cannot execute INSERT in a read-only transaction')

it('a store may be a standby from a failed append until any new record, unless it is full', async () => {
  const { store } = testStore()
  const append = vi.fn(store.append)
  await using own = createKeyValueClient({ ...store, append }, systemClock)
  await using other = createKeyValueClient(store, systemClock)
  const options = { signal: new AbortController().signal }
  const put = { compare: [], success: [{ kind: 'put', key: 'a', value: Uint8Array.of(1) }] } as const
  const afterFailure = async (error: Error): Promise<boolean> => {
    append.mockRejectedValue(error)
    await expect(own.txn(put, options)).rejects.toThrowCode('ETCD_UNREACHABLE')
    return own.mayBeStandby()
  }
  expect(own.mayBeStandby()).toBe(false)
  expect(await afterFailure(new Error('database or disk is full'))).toBe(false)
  expect(await afterFailure(READ_ONLY)).toBe(true)
  await other.txn(put, options)
  await own.range({ key: 'a' }, options)
  expect(own.mayBeStandby()).toBe(false)
})

it('a manager on a stale standby refuses its nodes after a day, until the store takes a write', async () => {
  const [{ store }, { sleep }] = [testStore(), systemClock]
  let endPause = (): void => undefined
  const spy = vi.spyOn(systemClock, 'sleep').mockImplementation(async (ms, options) => {
    // Other jobs have the same pause.
    const isOfMonitor = ms === LOG_READ_INTERVAL_MS && String(new Error('caller').stack).includes('log-lag.ts')
    await (isOfMonitor ? new Promise<void>((resolve) => (endPause = resolve)) : sleep(ms, options))
  })
  onTestFinished(() => spy.mockRestore())
  const append = vi.fn(store.append)
  const { open, joinWorker } = replicasIn({ options: () => ({ store: { ...store, append } }) })
  const url = 'https://app.example'
  const manager = await open({ origin: url })
  const node = await joinWorker(manager)
  const prove = async () =>
    await manager.http.peerOf(new Request(url, { headers: await node.http.headers({ method: 'GET', url }) }))

  append.mockClear().mockRejectedValue(READ_ONLY)
  await until('a refused write', () => append.mock.calls.length > 0)
  expect(await prove()).toMatchObject({ nodeId: node.id })
  for (let leftMs = 25 * 3_600_000; leftMs > 0; leftMs -= LOG_READ_INTERVAL_MS) {
    endPause()
    await setImmediate()
  }
  await expect(prove()).rejects.toMatchObject({ cause: { code: 'EVICTIONS_STALE' } })

  append.mockImplementation(store.append)
  await until('an accepted node', async () => {
    endPause()
    return await prove().catch(() => null)
  })
})

import { mkdirSync, readFileSync, rmdirSync, rmSync, writeFileSync } from 'node:fs'
import { describe, expect, it } from 'vitest'
import { machineHas } from '../../../../support/probes.ts'
import { tempDir } from '../../../../support/temp-dir.ts'
import { IN_PARTS, openTable, spiedStore, type Table } from '../support.ts'

const TIMEOUT = new Error('Query read timeout')
const coded = (code: string, message: string): Error => Object.assign(new Error(message), { code })

const release = (table: Table) => ('task' in table ? [['task', null] as const] : [])
const removeOrRefuse = (table: Table) => {
  if (!('task' in table)) throw new Error('unknown')
  return release(table)
}

describe.each([
  ['whole records', {}],
  ['records in parts', IN_PARTS],
])('after a failed change in a store with %s', (_kind, rules) => {
  /** `land` lets the record of the failed change reach the database. */
  async function afterFailure(error = TIMEOUT) {
    const { store, real } = spiedStore()
    const events: string[] = []
    const table = await openTable({ store, onEvent: ({ event }) => events.push(event) }, rules)
    store.append.mockRejectedValueOnce(error)
    await expect(table.set('task')).rejects.toThrowCode('STORE_FAILED')
    const late = store.append.mock.lastCall!
    store.append.mockClear()
    return { store, real, table, events, land: async () => await real.append(...late) }
  }

  it('a change without events keeps the late record out, with one write', async () => {
    const { store, table, events, land } = await afterFailure()
    await table.commit(release)
    await table.commit(release)
    expect([await land(), await table.sync(), events]).toEqual([false, {}, []])
    expect(store.append).toHaveBeenCalledOnce()
  })

  it.each(['commit', 'rewrite'] as const)('a refused %s keeps the late record out', async (method) => {
    const { table, land } = await afterFailure()
    await expect(table[method](removeOrRefuse)).rejects.toThrow('unknown')
    expect(await land()).toBe(false)
  })

  it.each(['commit', 'rewrite'] as const)('a %s that loses to the late record is decided again', async (method) => {
    const { store, real, table, events, land } = await afterFailure()
    store.append.mockImplementationOnce(async (...call) => (await land()) && (await real.append(...call)))
    await table[method](removeOrRefuse)
    expect([(await openTable({ store: real }, rules)).keys(), events]).toEqual([[], ['missed']])
  })

  it.each([TIMEOUT, coded('53100', 'disk full')])(
    'changes fail with the empty record, unlike reads: %s',
    async (error) => {
      const { store, table } = await afterFailure()
      store.append.mockRejectedValue(error)
      const calls = [table.commit(release), table.commit(removeOrRefuse), table.rewrite(removeOrRefuse), table.sync()]
      const failed = { reason: { code: 'STORE_FAILED' } }
      expect(await Promise.allSettled(calls)).toMatchObject([failed, failed, failed, { value: {} }])
    },
  )

  it('reads write nothing, and report the late record once', async () => {
    const { store, table, events, land } = await afterFailure()
    expect([await table.sync(), await table.sync(() => []), [...events]]).toEqual([{}, {}, []])
    await land()
    expect([await table.sync(), await table.commit(() => [])]).toEqual([{ task: '' }, { task: '' }])
    expect([store.append.mock.calls, events]).toEqual([[], ['missed']])
  })

  it.each([
    [0, new Error('cannot execute INSERT in a read-only transaction')],
    [0, coded('42501', 'keine Berechtigung für Tabelle block_records')],
    [0, new Error('Failed query', { cause: coded('53100', 'could not extend file') })],
    [0, new Error('NOPERM this user has no permissions')],
    [1, new Error('the call has timed out, because the queue is full')],
    [1, new Error('the connection to readonly.db.example was lost')],
  ])('a change without events writes %i records after %s', async (count, error) => {
    const { store, table } = await afterFailure(error)
    await table.commit(release)
    expect(store.append).toHaveBeenCalledTimes(count)
  })
})

it.each(['commit', 'rewrite'] as const)(
  'a refused %s replaces a state file that may hold a failed change',
  async (method) => {
    const directory = tempDir()
    const [table, path] = [await openTable({ directory }), `${directory}/tokens.state`]
    const before = readFileSync(path)
    rmSync(path)
    mkdirSync(path)
    await expect(table.set('task')).rejects.toThrow(machineHas('POSIX') ? 'EISDIR' : /EBADF|EISDIR|EPERM/)
    rmdirSync(path)
    writeFileSync(path, before)
    await table.sync()
    expect(readFileSync(path)).toEqual(before)
    await expect(table[method](removeOrRefuse)).rejects.toThrow('unknown')
    expect(readFileSync(path)).not.toEqual(before)
    expect(table.isInDoubt()).toBe(false)
  },
)

it('a large change without an answer counts once if another process has trimmed its index', async () => {
  const { store, real } = spiedStore()
  const table = await openTable({ store })
  const other = await openTable({ store: real })
  store.append.mockImplementationOnce(async (...call) => {
    await real.append(...call)
    await other.remove('task')
    throw TIMEOUT
  })
  await table.set('task', 'x'.repeat(300_000))
  expect(await other.sync()).toEqual({})
})

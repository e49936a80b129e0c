import { appendFileSync, statSync, writeFile } from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { dirname } from 'node:path'
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { mongoStore, postgresStore, sqliteStore } from '../../../../blocks/storage/src/stores/databases/ready-stores.ts'
import * as platform from '../../../../packages/base/src/node/platform.ts'
import { fakeFs } from '../../../support/fake-fs.ts'
import { requires } from '../../../support/probes.ts'
import { recordFlushes } from '../../../support/recorded-flushes.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { newKey, openTable } from './support.ts'

async function openRecorded() {
  const directory = tempDir()
  const [table, path] = [await openTable({ directory }), `${directory}/tokens.state`]
  return { table, path, flushes: await recordFlushes(directory), size: () => statSync(path).size }
}

function withoutDurableWrites(): void {
  const flag = vi.spyOn(platform, 'DURABLE_WRITES_FLAG', 'get').mockReturnValue(0)
  onTestFinished(() => flag.mockRestore())
}

describe('a block in a directory', requires('Linux'), () => {
  it('flushes the parent of each directory that it creates', async () => {
    const root = tempDir()
    const flushes = await recordFlushes(root)
    await openTable({ directory: `${root}/a/b` })
    expect(flushes()).toEqual(expect.arrayContaining(['/: a', '/a: b', '/a/b: tokens.state']))
  })

  it('opens below a directory that it may not read', async () => {
    const root = tempDir()
    fakeFs('openSync', (path, real) => {
      if (path === root) throw Object.assign(new Error('permission denied'), { code: 'EACCES' })
      return real()
    })
    expect((await openTable({ directory: `${root}/a` })).keys()).toEqual([])
  })

  it.each(['with', 'without'])('flushes a change before it resolves, on a system %s O_DSYNC', async (kind) => {
    const { table, flushes, size } = await openRecorded()
    if (kind === 'without') withoutDurableWrites()
    await table.set('a')
    expect(flushes()).toEqual([`/tokens.state: ${size()}`])
  })

  it('flushes a new state file before its rename, and the directory afterwards', async () => {
    const { table, flushes, size } = await openRecorded()
    await table.lock({ unlockKey: newKey('A') })
    expect(flushes()).toEqual([`/tokens.state.tmp: ${size()}`, '/: tokens.state'])
  })

  it('flushes the removal of a record for which the disk had no room', async () => {
    const { table, path, flushes, size } = await openRecorded()
    const before = size()
    vi.mocked(writeFile).mockImplementationOnce((_file, _text, done) => {
      appendFileSync(path, 'half')
      done(Object.assign(new Error('no space left'), { code: 'ENOSPC' }))
    })
    await expect(table.set('a')).rejects.toThrowCode('DISK_FULL')
    expect(flushes()).toEqual([`/tokens.state: ${before}`])
  })
})

describe('after an append has failed with EIO', requires('Linux'), () => {
  const diskError = (code = 'EIO'): Error => Object.assign(new Error('the disk has failed'), { code })

  async function failOnce(method: 'truncate' | 'writeFile', code?: string): Promise<void> {
    await using file = await open(import.meta.filename)
    const spy = vi.spyOn(Object.getPrototypeOf(file) as FileHandle, method).mockRejectedValueOnce(diskError(code))
    onTestFinished(() => spy.mockRestore())
  }

  /** The record stays readable, as it does in the page cache. */
  async function failAppendAndClose({
    canCut,
    canReplace = false,
  }: {
    readonly canCut: boolean
    readonly canReplace?: boolean
  }) {
    const { table, path, flushes, size } = await openRecorded()
    vi.mocked(writeFile).mockImplementationOnce((_file, text, done) => {
      appendFileSync(path, text as string)
      done(diskError())
    })
    if (!canCut) await failOnce('truncate')
    await expect(table.set('failed')).rejects.toThrow()
    if (!canReplace) await failOnce('writeFile')
    await table.close()
    flushes()
    return { directory: dirname(path), size, flushes: () => flushes().filter((flush) => flush.startsWith('/tokens')) }
  }

  it('the record is cut off, and the next start writes nothing', async () => {
    const { directory, flushes } = await failAppendAndClose({ canCut: true })
    expect((await openTable({ directory })).keys()).toEqual([])
    expect(flushes()).toEqual([])
  })

  it('and the cut has failed too, the snapshot at the close removes the record', async () => {
    const { directory, flushes } = await failAppendAndClose({ canCut: false, canReplace: true })
    expect((await openTable({ directory })).keys()).toEqual([])
    expect(flushes()).toEqual([])
  })

  it('and the cut and the close have failed too, the next successful start copies the file, once', async () => {
    const { directory, flushes, size } = await failAppendAndClose({ canCut: false })
    await expect(openTable({ directory, unlockKey: newKey('A') })).rejects.toThrowCode('NOT_LOCKED')
    const table = await openTable({ directory })
    expect(flushes()).toEqual([`/tokens.state.tmp: ${size()}`])
    await table.close()
    flushes()
    await openTable({ directory })
    expect(flushes()).toEqual([])
  })

  it.each([
    ['EIO', 'tokens.state.tmp'],
    ['ENOSPC', 'tokens.state'],
    ['EBUSY', 'tokens.state'],
  ])('and that copy fails with %s, the block opens, and its next change goes to %s', async (code, file) => {
    const { directory, flushes, size } = await failAppendAndClose({ canCut: false })
    await failOnce('writeFile', code)
    await (await openTable({ directory })).set('evicted')
    expect(flushes()).toEqual([`/${file}: ${size()}`])
  })
})

it('writeDurably flushes on a system without O_DSYNC', requires('Linux'), async () => {
  const root = tempDir()
  using _system = vi.spyOn(process, 'platform', 'get').mockReturnValue('darwin')
  // The query makes the module run again.
  const path = `${import.meta.dirname}/../../../../packages/base/src/node/platform.ts?darwin`
  const { writeDurably } = (await import(path)) as typeof platform
  const flushes = await recordFlushes(root)
  await using file = await open(`${root}/file`, 'w')
  await writeDurably(file, 'text')
  expect(flushes()).toEqual(['/file: 4'])
})

describe('a store asks its database to flush each append and each trim:', () => {
  const write = async (store: ReturnType<typeof mongoStore>): Promise<void> => {
    await store.append('a', 0, Uint8Array.of(1))
    await store.trim('a', 1)
  }

  it('postgresStore', async () => {
    const query = vi.fn((sql: string) => (sql.includes('has_function_privilege') ? [{ found: 'allowed' }] : []))
    await write(postgresStore({ query }))
    const flushing = query.mock.calls.filter(([sql]) => sql.includes("set_config('synchronous_commit', 'local'"))
    expect(flushing.map(([sql]) => sql.split(' ')[0])).toEqual(['WITH', 'DELETE'])
  })

  it.each([
    ['main', ''],
    ['fleet', 'fleet.'],
  ])('sqliteStore in the database %s', async (schema, prefix) => {
    let level = '0'
    const levels = new Set<string>()
    const exec = (sql: string): string => (level = sql.split(`${schema}.synchronous = `)[1] ?? level)
    const prepare = (sql: string) => {
      const run = (): object[] => {
        if (/^(INSERT|DELETE)/.test(sql)) levels.add(`${sql.slice(0, 6)} ${level}`)
        return [{ level }]
      }
      return { all: run, run }
    }
    await write(sqliteStore({ exec, prepare }, { prefix }))
    expect([...levels, level]).toEqual(['INSERT 3', 'DELETE 3', '0'])
  })

  it('mongoStore', async () => {
    const calls: unknown[] = []
    const collection = vi.fn((..._given: unknown[]) => ({
      insertOne: async () => calls.push('insert'),
      deleteMany: async () => calls.push('delete'),
      updateOne: async (...[, , options]: unknown[]) => calls.push(options ?? 'update'),
    }))
    await write(mongoStore({ collection }))
    const flush = { writeConcern: { w: 1, journal: true } }
    expect(calls).toEqual(['insert', flush, 'update', 'delete', flush])
    expect(collection.mock.lastCall?.[1]).toMatchObject({ writeConcern: { w: 'majority', journal: true } })
  })
})

import { execFileSync } from 'node:child_process'
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { type FileHandle, open } from 'node:fs/promises'
import { join } from 'node:path'
import {
  createManualClock,
  type Identity,
  memoryStore,
  openCa,
  openIdentity,
  type Store,
} from 'leastwise/identity/node'
import { describe, expect, it, vi } from 'vitest'
import { MESSY_FILES, UTF16_FILES } from '../../../../support/messy-files.ts'
import { recordFlushes } from '../../../../support/recorded-flushes.ts'
import { tempDir } from '../../../../support/temp-dir.ts'
import { until } from '../../../../support/until.ts'
import sample from '../../../../vectors/identity/seen-evictions.json' with { type: 'json' }
import { send, watchWarnings } from '../../../protocol/support.ts'
import { copyOf } from '../../return-support.ts'
import { closedAtEnd, listen, memoryCa, newGrant, serve, testMachine } from '../../support.ts'

async function startServer(store: Store, directory = tempDir()) {
  const events: unknown[] = []
  const ca = await memoryCa({ store })
  const me = closedAtEnd(await openIdentity({ directory, ca, onEvent: (event) => events.push(event) }))
  const url = await listen(me.serveHttps({}, (_request, response) => response.end('host')))
  const answerTo = async (machine: Identity) => await send(url, machine.clientOptions())
  return { ca, me, events, answerTo, directory, file: join(directory, 'identity.evicted') }
}

/** Another process evicts a machine after the backup. The server has seen that, and is closed. */
async function evictAfterBackup(role: 'manager' | 'worker' = 'worker') {
  const store = memoryStore()
  const { ca, me, directory, file } = await startServer(store)
  const stolen = await testMachine(ca, role)
  const honest = await testMachine(ca)
  const backup = await copyOf(store, 'ca')
  await (await memoryCa({ store })).evict(stolen.nodeId)
  await ca.nodes()
  await me.close()
  return { stolen, honest, backup, directory, file, warnings: watchWarnings() }
}

describe('a server whose CA was restored', () => {
  it('refuses only the evicted node, reports that, and evicts nobody', async () => {
    const { stolen, honest, backup, directory, warnings } = await evictAfterBackup()
    const { ca, events, answerTo } = await startServer(backup, directory)
    expect(await answerTo(stolen)).toEqual([503, '{}'])
    expect(await answerTo(honest)).toEqual([200, 'host'])
    expect(events).toMatchObject([{ event: 'peer-refused', code: 'EVICTIONS_STALE', nodeId: stolen.nodeId }])
    expect(warnings()).toEqual([expect.stringContaining(`the eviction of ${stolen.nodeId}, which`)])
    expect(await ca.node(stolen.nodeId)).not.toBeNull()
    await ca.evict(stolen.nodeId)
    expect(await answerTo(stolen)).toEqual([403, '{"code":"PEER_EVICTED"}'])
  })

  it.for(['worker', 'manager'] as const)('does not call the evicted %s', async (role) => {
    const { stolen, backup, directory } = await evictAfterBackup(role)
    const { me } = await startServer(backup, directory)
    const url = await serve(stolen, () => 'thief')
    await expect(send(url, me.clientOptions({ role }))).rejects.toThrowCode('EVICTIONS_STALE')
  })

  it.for([
    ['removed', () => ''],
    ['a comment', (line: string) => `# ${line}`],
    ['of another cluster', (line: string) => `${line.slice(0, 26)}${'c'.repeat(25)}`],
  ] as const)('admits the node if its line is %s', async ([, edit]) => {
    const { stolen, backup, directory, file, warnings } = await evictAfterBackup()
    writeFileSync(file, edit(readFileSync(file, 'utf8')))
    const { answerTo } = await startServer(backup, directory)
    expect(await answerTo(stolen)).toEqual([200, 'host'])
    expect(warnings()).toEqual([])
  })
})

describe('identity.evicted', () => {
  const editedFiles = [...MESSY_FILES, ...UTF16_FILES].filter(([name]) => !/^text|JSON/.test(name))
  it.for([...editedFiles, ['upper case', (text: string) => text.toUpperCase()] as const])(
    'opens its sample as %s, and adds to it',
    async ([, edit]) => {
      const options = { directory: tempDir(), clock: createManualClock({ now: sample.now }) }
      const restoreAndEvict = async (nodeId: string): Promise<void> => {
        writeFileSync(join(options.directory, 'ca.state'), sample['ca.state'], { mode: 0o600 })
        await using ca = await openCa(options)
        await using _me = await openIdentity({ ...options, ca })
        await ca.evict(nodeId)
      }
      writeFileSync(join(options.directory, 'identity.evicted'), edit(sample['identity.evicted']))
      const warnings = watchWarnings()
      const { nodeId } = newGrant()
      await restoreAndEvict(nodeId)
      await restoreAndEvict(nodeId)
      expect(warnings().filter((text) => text.includes('identity.evicted'))).toEqual([
        expect.stringContaining(`of ${sample.lostId}, which`),
        expect.stringContaining(`of ${sample.lostId}, ${nodeId}, which`),
      ])
    },
  )

  it('is private, and flushed with its directory', async () => {
    const { ca, me, directory, file } = await startServer(memoryStore())
    expect(existsSync(file)).toBe(false)
    const flushes = await recordFlushes(directory)
    await ca.evict(newGrant().nodeId)
    await me.close()
    expect(flushes()).toEqual(['/identity.evicted: 52', '/: identity.evicted identity.key'])
    expect(statSync(file).mode & 0o777).toBe(0o600)
  })

  it('gets the evictions that the server has missed, after a torn line', async () => {
    const store = memoryStore()
    const { ca, me, directory, file } = await startServer(store)
    await ca.evict('a'.repeat(25))
    await me.close()
    appendFileSync(file, 'bbb')
    await ca.evict('b'.repeat(25))
    const warnings = watchWarnings()
    await startServer(store, directory)
    expect(readFileSync(file, 'utf8')).toBe(
      `${'a'.repeat(25)} ${ca.clusterId}\nbbb\n${'b'.repeat(25)} ${ca.clusterId}\n`,
    )
    expect(warnings()).toEqual([expect.stringContaining('line 2 of identity.evicted')])
  })

  it.for([
    ['a symbolic link', (path: string) => symlinkSync('elsewhere', path)],
    ['a directory', (path: string) => mkdirSync(path)],
    ['a pipe', (path: string) => execFileSync('mkfifo', [path])],
  ] as const)('fails a start as %s', async ([, create]) => {
    const directory = tempDir()
    create(join(directory, 'identity.evicted'))
    await expect(startServer(memoryStore(), directory)).rejects.toThrowCode('EVICTION_FILE_FAILED')
  })

  it('keeps no line whose flush has failed', async () => {
    const { ca, me, directory, file } = await startServer(memoryStore())
    const warnings = watchWarnings()
    await using handle = await open(directory)
    using _sync = vi.spyOn(Object.getPrototypeOf(handle) as FileHandle, 'sync').mockRejectedValueOnce(new Error('EIO'))
    await ca.evict(newGrant().nodeId)
    await me.close()
    expect(warnings()).toEqual([expect.stringContaining('was not written')])
    expect(readFileSync(file, 'utf8')).toBe('')
  })

  it('is written without a further eviction once the disk works again, after one warning', async () => {
    const { ca, me, directory, file } = await startServer(memoryStore())
    const warnings = watchWarnings()
    await using handle = await open(directory)
    using append = vi.spyOn(Object.getPrototypeOf(handle) as FileHandle, 'appendFile')
    append.mockRejectedValueOnce(new Error('ENOSPC')).mockRejectedValueOnce(new Error('ENOSPC'))
    await ca.evict('a'.repeat(25))
    await until('the third attempt', () => append.mock.calls.length === 3)
    await me.close()
    expect(readFileSync(file, 'utf8')).toBe(`${'a'.repeat(25)} ${ca.clusterId}\n`)
    expect(warnings()).toEqual([expect.stringContaining('was not written')])
  })

  it('is not written through a link, and catches up at the next eviction', async () => {
    const { ca, me, directory, file } = await startServer(memoryStore())
    const warnings = watchWarnings()
    symlinkSync('elsewhere', file)
    await ca.evict('a'.repeat(25))
    await until('the warning', () => warnings().some((text) => text.includes('was not written')))
    expect(existsSync(join(directory, 'elsewhere'))).toBe(false)
    rmSync(file)
    await ca.evict('b'.repeat(25))
    await me.close()
    expect(readFileSync(file, 'utf8').match(/^\w+/gm)?.sort()).toEqual(['a'.repeat(25), 'b'.repeat(25)])
  })
})

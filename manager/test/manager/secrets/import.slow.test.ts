import { mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { parse } from 'dotenv'
import * as fc from 'fast-check'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { filesBelow } from '../../../../test/support/files-below.ts'
import { UTF16_FILES } from '../../../../test/support/messy-files.ts'
import {
  type Manager,
  type Node,
  openManager,
  openNode,
  type SecretImport,
} from '../../../packages/cluster/src/index.ts'
import { readEnvFile } from '../../../packages/manager/src/secrets/env-file.ts'
import { operate } from '../../cluster/support/operator-command.ts'

const valuesIn = async (bytes: Uint8Array): Promise<Record<string, string>> =>
  Object.fromEntries((await readEnvFile(bytes)).map(({ name, value }) => [name, value]))

describe('parsing of .env files', () => {
  const TEXT = '# a comment\nexport A=1 # more\n\nB="two\nlines ä"\nC: \'#3\'\nD="a\\nb"\nA=4'

  it.each([
    ['UTF-8', Buffer.from(TEXT)],
    ['UTF-8 with a byte order mark', Buffer.from(`\uFEFF${TEXT}`)],
    ['UTF-8 with CRLF', Buffer.from(TEXT.replaceAll('\n', '\r\n'))],
  ])('reads a file that is encoded as %s', async (_title, bytes) => {
    expect(await valuesIn(bytes)).toEqual({ A: '4', B: 'two\nlines ä', C: '#3', D: 'a\nb' })
  })

  it('for a valid file without empty values, the parser returns the same result as dotenv', async () => {
    const parts = ['\nA=', '\nB = ', '\nexport C: ', '\n', '\r\n', '"', "'", '`', '\\', '#', ' ', 'x', '=', '\\n']
    await fc.assert(
      fc.property(fc.array(fc.constantFrom(...parts), { maxLength: 12 }), async (some) => {
        const text = `Z=${some.join('')}`
        const values = await valuesIn(Buffer.from(text)).catch(() => null)
        if (values !== null && !Object.values(values).includes('')) expect(values).toEqual({ ...parse(text) })
      }),
      { numRuns: 3000 },
    )
  })

  it("a quoted value may start on the line after the variable's name, as in dotenv", async () => {
    const text = 'A=\n"abc"\nB=2'
    expect([await valuesIn(Buffer.from(text)), parse(text)['A']]).toEqual([{ A: 'abc', B: '2' }, 'abc'])
  })

  it('names the line of a quoted value of many megabytes', async () => {
    await expect(valuesIn(Buffer.from(`A=1\nB="${'x'.repeat(30_000_000)}"`))).rejects.toThrow('the value in line 2')
  })

  it('lets other work run while it reads a file with many lines', async () => {
    await valuesIn(Buffer.from('A=1'))
    const other = vi.fn<() => void>()
    setImmediate(other)
    await valuesIn(Buffer.from('# note\n'.repeat(20_000)))
    expect(other).toHaveBeenCalled()
  })

  it.each([...UTF16_FILES, ['Latin-1', (text: string) => Buffer.from(text, 'latin1')] as const])(
    'refuses a file in %s',
    async (_title, save) => {
      await expect(valuesIn(save(TEXT))).rejects.toThrow(/^the \.env file is not UTF-8.*; save it as UTF-8$/)
    },
  )

  it('names the line of a value that its caller has decoded from another encoding', async () => {
    const text = Buffer.from('A=1\nB=ä', 'latin1').toString()
    await expect(valuesIn(Buffer.from(text))).rejects.toThrow('in UTF-8: 2;')
  })
})

describe('secrets.import', () => {
  const root = mkdtempSync(join(tmpdir(), 'leastwise-test-'))
  const directory = join(root, 'manager')
  let manager: Manager
  let node: Node
  beforeAll(async () => {
    manager = await openManager({ directory, listen: '127.0.0.1:0' })
    const { token } = await manager.tokens.create({ role: 'worker', zone: 'agents' })
    node = await openNode({ directory: join(root, 'node'), managers: [manager.address], token })
  })
  afterAll(async () => {
    await node.close()
    await manager.close()
    rmSync(root, { recursive: true })
  })

  it('creates and updates secrets, and a repeated import creates no new version', async () => {
    expect(await manager.secrets.import('A=1\nB=2')).toEqual({ created: ['A', 'B'], updated: [], unchanged: [] })
    expect(await manager.secrets.import('A=1\nB=3\nC=4')).toEqual({ created: ['C'], updated: ['B'], unchanged: ['A'] })
    const before = manager.secrets.list()
    expect((await manager.secrets.import('A=1\nB=3\nC=4')).unchanged).toEqual(['A', 'B', 'C'])
    expect(manager.secrets.list()).toEqual(before)
  })

  it.each([
    ['a line that dotenv skips', 'hunter2 hunter2', 'USAGE', ': 2;'],
    ['an empty value', 'EMPTY=', 'SECRET_VALUE_SIZE', 'EMPTY (line 2)'],
    ['the end of a wrapped value', 'Xhunter2=', 'SECRET_VALUE_SIZE', 'remove line 2'],
    ['a value that is too large', `BIG=${'hunter2'.repeat(80_000)}`, 'SECRET_VALUE_SIZE', 'BIG (line 2)'],
    ['an invalid name', '_HIDDEN=hunter2', 'SECRET_NAME_INVALID', '_HIDDEN (line 2)'],
    ['names that differ only in case', 'first=hunter2', 'SECRET_EXISTS', 'FIRST (line 1)'],
    ['too many variables', Array.from({ length: 1000 }, (_, at) => `V${at}=1`).join('\n'), 'INPUT_TOO_LARGE', '1000'],
  ])('changes nothing and reveals no value if the input has %s', async (_title, line, code, words) => {
    const before = manager.secrets.list()
    const error = (await manager.secrets.import(`FIRST=hunter2\n${line}`).catch((thrown: unknown) => thrown)) as Error
    expect(error).toMatchObject({ code })
    expect(error.message).toContain(words)
    expect(error.message).not.toContain('hunter2')
    expect(manager.secrets.list()).toEqual(before)
  })

  it('the import changes nothing and names the secret in the error if an existing secret has other restrictions or is being rotated', async () => {
    await manager.secrets.import('OPEN=1')
    await expect(manager.secrets.import('NEW=1\nOPEN=1', { zone: 'web' })).rejects.toThrow('OPEN: the secret exists')
    const change = async (): Promise<void> => {
      await expect(manager.secrets.import('NEW=1\nOPEN=2')).rejects.toThrow('OPEN: two values')
    }
    await manager.secrets.rotate('OPEN', { change })
    expect(manager.secrets.list({ name: 'NEW' })).toEqual([])
  })

  it('refuses a value that a # would cut, and takes a comment after a space or a quote', async () => {
    const comments = 'SPACED=her #on\nQUOTED="her#on"#note\nNONE=""#note\nLATER= # note'
    const importing = manager.secrets.import(`CUT=her#on\nGONE=#heron\n${comments}`, { skipEmpty: true })
    await expect(importing).rejects.toThrowCode('USAGE')
    await expect(importing).rejects.toThrow('value of CUT (line 1), GONE (line 2); put')
    writeFileSync(join(root, 'cut.env'), 'CUT=her#on')
    const { code, stderr } = await operate(['secret', 'import', join(root, 'cut.env'), '--data', directory])
    expect([code === 0, stderr]).toEqual([false, expect.stringContaining('a # would end the value of CUT (line 1)')])
    expect(manager.secrets.list({ name: 'CUT' })).toEqual([])
    expect((await manager.secrets.import(comments, { skipEmpty: true })).created).toEqual(['SPACED', 'QUOTED'])
  })

  it('the command takes a file above the limit of other requests, and both ways refuse one above 32 MiB', async () => {
    const path = join(root, 'large.env')
    const run = async () => await operate(['secret', 'import', path, '--data', directory])
    writeFileSync(path, [1, 2, 3].map((at) => `LARGE_${at}=${'x'.repeat(400_000)}`).join('\n'))
    await Promise.all([run(), run()])
    expect(manager.secrets.list({ name: ['LARGE_1', 'LARGE_2', 'LARGE_3'] })).toHaveLength(3)
    truncateSync(path, 2 ** 33)
    expect((await run()).stderr).toContain('the limit is 33554432 bytes')
    await expect(manager.secrets.import(new Uint8Array(2 ** 25 + 1))).rejects.toThrow('at most 33554432 bytes')
    const value = new Uint8Array(2 ** 30)
    await expect(manager.secrets.create({ name: 'huge', value })).rejects.toThrowCode('SECRET_VALUE_SIZE')
  })

  it('puts the prefix before each name, skips empty values, and grants in the same step', async () => {
    const options = { prefix: 'mail.', grant: { zone: 'agents' }, skipEmpty: true }
    const file = '_HOST=smtp\nPASSWORD=\nXhunter2=\n'
    const imported = { created: ['mail._HOST'], updated: [], unchanged: [], skipped: ['PASSWORD', 'line 3'] }
    expect(await manager.secrets.import(file, options)).toEqual(imported)
    expect(await manager.secrets.import(file, options)).toMatchObject({ created: [], unchanged: ['mail._HOST'] })
    expect((await manager.secrets.import('_HOST=relay', options)).updated).toEqual(['mail._HOST'])
    expect(await node.secrets.env({ prefix: 'mail.' })).toEqual({ _HOST: 'relay' })
  })

  it.each<[string, SecretImport, SecretImport, string]>([
    ['granted to another zone', { grant: { zone: 'shop' } }, { grant: { zone: 'agents' } }, 'new'],
    ['granted to another zone, with the same value', { grant: { zone: 'shop' } }, { grant: { zone: 'agents' } }, 'old'],
    ['granted to another zone, by the option zone', { grant: { zone: 'shop' } }, { zone: 'agents' }, 'new'],
    ['restricted to another zone', { zone: 'shop' }, { grant: { zone: 'agents' } }, 'new'],
    ['also for another zone', { zone: ['agents', 'shop'] }, { grant: { zone: 'agents' } }, 'new'],
  ])('changes nothing if a secret is %s', async (title, theirs, ours, value) => {
    const prefix = `${title.replaceAll(/\W+/g, '-')}.`
    await manager.secrets.import('URL=old', { prefix, ...theirs })
    const before = manager.secrets.list()
    const importing = manager.secrets.import(`FIRST=1\nURL=${value}`, { prefix, ...ours })
    await expect(importing).rejects.toThrowCode('SECRET_EXISTS')
    expect(manager.secrets.list()).toEqual(before)
  })

  it('does not let an import for one node change the value of the whole zone', async () => {
    await manager.secrets.import('SHARED=1', { grant: { zone: 'agents' } })
    await expect(manager.secrets.import('SHARED=2', { grant: { nodeId: node.id } })).rejects.toThrow('another zone')
  })

  it('warns if an import without a zone changes a secret that is restricted to a zone', async () => {
    await manager.secrets.import('ZONED=1', { zone: 'shop' })
    using warned = vi.spyOn(process, 'emitWarning').mockReturnValue()
    expect((await manager.secrets.import('ZONED=2')).updated).toEqual(['ZONED'])
    expect(warned).toHaveBeenCalledWith(expect.stringContaining('ZONED'), { code: 'LEASTWISE_IMPORT_WITHOUT_ZONE' })
  })

  it.each([
    [{ grant: { zone: 'agents', nodeId: 'abcd' } }, '{ zone } or { nodeId }'],
    [{ grant: { zone: undefined } }, '{ zone } or { nodeId }'],
    [{ grant: { nodeId: 'nobody' } }, 'no worker has this id'],
    [{ grant: { zone: 'agents' }, zone: 'shop' }, 'only for nodes of zone shop'],
    [{ prefix: undefined }, 'prefix is undefined'],
    [{ prefix: 'shop/' }, 'correct the prefix'],
  ])('creates nothing with the options %j', async (options, words) => {
    await expect(manager.secrets.import('UNSEEN=1', options as SecretImport)).rejects.toThrow(words)
    expect(manager.secrets.list({ name: 'UNSEEN' })).toEqual([])
  })

  it('the CLI imports a .env file and grants a secret to a node, which does not store the value on disk', async () => {
    const run = async (...words: string[]): Promise<string> => {
      const { stdout, stderr } = await operate(['secret', ...words, '--data', directory])
      return stdout + stderr
    }
    const file = join(root, '.env')
    writeFileSync(file, 'SMTP=correct horse\n')
    expect(await run('import', file, '--zone', 'agents')).toMatch(/SMTP\s+created/)
    writeFileSync(file, 'PORT=25\nEMPTY=\n')
    const flags = ['--prefix', 'cli.', '--grant-node', node.id, '--skip-empty']
    expect(await run('import', file, ...flags)).toMatch(/cli\.PORT\s+created\nEMPTY\s+skipped/)
    expect(await node.secrets.env({ prefix: 'cli.' })).toEqual({ PORT: '25' })
    expect(await run('import', file, ...flags, '--grant-zone', 'agents')).toContain('name only one')
    expect(await run('grant', 'SMTP', '--node', node.id)).toContain(`granted to node ${node.id}`)
    expect(String(await node.secrets.get('SMTP'))).toBe('correct horse')
    expect(await run('inspect', 'SMTP')).toContain(`\nGRANTS   node ${node.id}\n`)
    expect(await run('explain', 'SMTP')).toContain(`node ${node.id}`)
    expect(await run('receipts')).toContain(`granted to node ${node.id}`)
    const files = filesBelow(join(root, 'node'))
    expect(files).not.toEqual([])
    for (const { name, bytes } of files) expect(bytes.includes('horse'), name).toBe(false)
    expect(await run('revoke', 'SMTP', '--zone', 'agent')).toContain('nothing was revoked')
    expect(await run('revoke', 'SMTP')).toMatch(/granted to no node\n$/)
  })
})

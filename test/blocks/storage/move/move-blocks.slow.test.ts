import { existsSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { IdentityError } from 'leastwise/identity'
import { openCa } from 'leastwise/identity/node'
import { openSecrets } from 'leastwise/secrets/node'
import { moveBlocks } from 'leastwise/stores'
import { openJoinTokens } from 'leastwise/tokens/node'
import { describe, expect, it } from 'vitest'
import { collectWarnings } from '../../../support/warnings.ts'
import { wrong } from '../../machine/support.ts'
import { newKey } from '../state/support.ts'
import {
  bytesAt,
  contentAt,
  fullAt,
  KINDS,
  move,
  NEW,
  openServer,
  PAIRS,
  populate,
  reopen,
  type Storage,
  unlockKey,
} from './support.ts'

/** Expects an error, and that no byte of either side changes. */
async function expectRefusal(code: string, from: Storage, to: Storage, more = {}): Promise<void> {
  const before = [await bytesAt(from), await bytesAt(to)]
  const refused = move(from, to, more)
  await expect(refused).rejects.toThrowCode(code)
  await expect(refused).rejects.toBeInstanceOf(IdentityError)
  expect([await bytesAt(from), await bytesAt(to)]).toEqual(before)
}

describe.each(PAIRS)('moveBlocks from a %s to a %s', (source, target) => {
  it('brings the whole state, encrypted with the first key of a pair, and closes each block of the source', async () => {
    const [from, to, next] = [NEW[source](), NEW[target](), newKey('B')]
    const content = await populate(from)
    const before = await bytesAt(from)
    await move(from, to, { unlockKey: [Buffer.from(`${next}\r\n`), unlockKey] })
    expect((await bytesAt(to)).join()).not.toMatch(/heron|privateKey| clear /)
    for (const bytes of before) expect((await bytesAt(from)).join()).toContain(bytes)
    await expect(contentAt(to)).rejects.toThrowCode('KEY_FILE_WRONG_KEY')
    expect(await contentAt(to, next)).toBe(content)

    await using ca = await openCa({ ...to, unlockKey: next })
    const old = { ...from, unlockKey }
    await expect(openCa(old)).rejects.toThrowCode('STATE_MOVED')
    await expect(openJoinTokens({ ...old, trustBundle: ca.trustBundle })).rejects.toThrowCode('STATE_MOVED')
    await expect(openSecrets({ ...old, ca })).rejects.toThrowCode('STATE_MOVED')
  })

  it('changes nothing for an empty source, a wrong key, an occupied target or a source without a lock', async () => {
    const [from, to, clear] = [NEW[source](), NEW[target](), NEW[source]()]
    await expectRefusal('CLUSTER_MISSING', from, to)
    await populate(from)
    await expectRefusal('KEY_FILE_WRONG_KEY', from, to, { unlockKey: newKey('B') })
    const ca = await openCa(clear)
    await ca.close()
    await expectRefusal('CLUSTER_MISSING', clear, to)
    await expectRefusal('NOT_LOCKED', clear, to, { blocks: ['ca'] })
    await (await openJoinTokens({ ...to, unlockKey, trustBundle: ca.trustBundle })).close()
    await expectRefusal('CLUSTER_EXISTS', from, to)
  })

  it('keeps the root after a move to a wrong target, when a server has created a CA in the right one', async () => {
    const [from, right, warnings] = [NEW[source](), NEW[target](), collectWarnings('')]
    const content = await populate(from)
    await move(from, NEW.store())
    await expectRefusal('STATE_MOVED', from, right)
    await populate(right)
    await expectRefusal('STATE_MOVED', from, right)
    await expectRefusal('CLUSTER_EXISTS', right, from)
    await reopen(from)
    await reopen(from)
    expect(warnings().filter((text) => text.includes('delete the target'))).toHaveLength(3)
    expect(await contentAt(from)).toBe(content)
  })

  it('keeps the later changes of the target when a finished move is repeated', async () => {
    const [from, to] = [NEW[source](), NEW[target]()]
    await populate(from)
    await move(from, to, { blocks: ['tokens'] })
    await move(from, to)
    const content = await populate(to, 'later')
    await (target === 'store' ? move(from, to) : expectRefusal('STATE_MOVED', from, to))
    expect(await contentAt(to)).toBe(content)
  })
})

describe('moveBlocks', () => {
  it('refuses a directory that a server has open, and leaves no mistyped directory behind', async () => {
    const from = NEW.directory()
    await using _ = await openServer(from)
    await expectRefusal('ALREADY_RUNNING', from, NEW.store())
    const directory = join(from.directory, 'sever')
    await expectRefusal('CLUSTER_MISSING', { directory }, NEW.store())
    expect(existsSync(directory)).toBe(false)
  })

  it('says that the target is the directory of the source under another name', async () => {
    const [from, to] = [NEW.directory(), { directory: join(NEW.directory().directory, 'link') }]
    symlinkSync(from.directory, to.directory, 'junction')
    await populate(from)
    await expectRefusal('ALREADY_RUNNING', from, to)
    await expect(move(from, to)).rejects.toThrow('are the same directory')
    await using _ = await openServer(from)
    await expect(move(from, NEW.directory())).rejects.toThrow('is open in')
  })

  it('names the converted line ends of a closed source, and finishes once they are LF again', async () => {
    const [from, to] = [NEW.directory(), NEW.store()]
    const content = await populate(from)
    await expect(move(from, fullAt(to, 'ca', 1))).rejects.toThrowCode('STORE_FAILED')
    const path = join(from.directory, 'ca.state')
    const text = readFileSync(path, 'utf8')
    writeFileSync(path, text.replaceAll('\n', '\r\n'))
    for (const call of [contentAt, reopen])
      await expect(call(from)).rejects.toThrow(/ca.state is damaged.* with LF at the end/)
    await expect(move(from, to)).rejects.toThrow(/in the source, the file ca.state is damaged.* with LF at the end/)
    writeFileSync(path, text)
    await move(from, to)
    expect(await contentAt(to)).toBe(content)
  })

  it('changes nothing if the last block of the source is damaged', async () => {
    const from = NEW.directory()
    await populate(from)
    const path = join(from.directory, 'tokens.state')
    writeFileSync(path, readFileSync(path, 'latin1').replace('\n', '\nAAAA'))
    await expectRefusal('STATE_FILE_DAMAGED', from, NEW.store())
  })

  it.each(KINDS)('reopens no block of a %s unless the key opens each', async (kind) => {
    const [from, other] = [NEW[kind](), newKey('B')]
    await populate(from)
    await (await openCa({ ...from, unlockKey: [other, unlockKey] })).close()
    await move(from, NEW.store(), { unlockKey: [other, unlockKey] })
    const before = await bytesAt(from)
    await expect(reopen(from)).rejects.toThrowCode('KEY_FILE_WRONG_KEY')
    expect(await bytesAt(from)).toEqual(before)
  })

  it('names the side that has failed, and says when the source is closed already', async () => {
    const [from, to] = [NEW.store(), NEW.store()]
    await populate(from)
    await expect(move(from, fullAt(to, 'ca', 0))).rejects.toThrow(/in the target, store.append .* try again$/)
    const halfway = move(from, fullAt(to, 'ca', 1))
    await expect(halfway).rejects.toThrow(/in the target, .*unfinished.*repeat the call.*targetIsLost$/)
    await expect(halfway).rejects.toMatchObject({ code: 'STORE_FAILED', cause: { message: 'the disk is full' } })
    await expect(move(from, to, { unlockKey: newKey('B') })).rejects.toThrow(/in the source, .*use the key/)
    await expect(contentAt(to)).rejects.toThrow('has not arrived yet')
  })

  it('is named by a CA that expects its cluster in an empty store', async () => {
    await expect(openCa({ ...NEW.store(), clusterId: 'a'.repeat(25) })).rejects.toThrow('moveBlocks')
  })

  it.each([
    [{ from: 'server' }, 'from must be { directory } or { store }'],
    [{ from: { directory: undefined } }, 'give either from.directory or from.store'],
    [{ from: { ...NEW.store(), unlockKey } }, 'from has no option "unlockKey"'],
    [{ to: { ...NEW.store(), directory: 'new' } }, 'give either to.directory or to.store'],
    [{ to: { store: { query: String } } }, 'to.store.read must be a function'],
    [{ to: undefined }, 'give either the option to'],
    [{ targetIsLost: true }, 'give either the option to'],
    [{ to: undefined, targetIsLost: 'false' }, 'targetIsLost must be true or false'],
    [{ unlockKey: undefined }, 'unlockKey must be an unlock key'],
    [{ blocks: [] }, 'blocks must be a list'],
    [{ blocks: ['ca', 'identity'] }, 'only ca, tokens or secrets'],
  ])('refuses the options %j with a TypeError', async (given, words) => {
    const refused = moveBlocks(wrong({ from: NEW.store(), to: NEW.store(), unlockKey, ...given }))
    await expect(refused).rejects.toThrow(TypeError)
    await expect(refused).rejects.toThrow(words)
  })
})

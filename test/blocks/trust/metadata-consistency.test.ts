import { describe, expect, it } from 'vitest'
import { createTrust, type Repository } from '../../../blocks/trust/src/index.ts'
import { CLOCK_TOLERANCE_MS, MAX_TIMESTAMP_BYTES } from '../../../blocks/trust/src/limits.ts'
import { type Forge, forge, NOW } from './forge.ts'

/** What a timestamp or a snapshot says of other files, by their names. */
type ListedFiles = Record<string, { length: number; version: number; hashes: { sha256: string } }>

const verifyAsNewNode = async (made: Forge): Promise<Repository> =>
  await (await createTrust(made.pinned(), { ...made.parts, memory: forge('tuf').parts.memory })).refresh()

describe('correctly signed metadata', () => {
  it.each<[string, Forge['dialect'], string, (files: ListedFiles) => unknown, string]>([
    [
      'the snapshot is shorter than the timestamp says',
      'tuf',
      'timestamp',
      (files) => (files['snapshot.json']!.length += 1),
      'METADATA_MIXED',
    ],
    [
      'the snapshot is newer than the timestamp says',
      'tuf',
      'timestamp',
      (files) => (files['snapshot.json']!.version -= 1),
      'METADATA_MIXED',
    ],
    [
      'the snapshot does not list the top role',
      'tuf',
      'snapshot',
      (files) => delete files['targets.json'],
      'METADATA_MISSING',
    ],
    [
      'the snapshot of a Notary collection lists another root',
      'notary',
      'snapshot',
      (files) => (files['root']!.hashes.sha256 = Buffer.alloc(32).toString('base64')),
      'METADATA_MIXED',
    ],
  ])('is refused if %s', async (_, dialect, role, change, code) => {
    const made = forge(dialect)
    made.snapshot.version = 2
    made.publish()
    await expect(verifyAsNewNode(made)).resolves.toMatchObject({ checked: NOW })
    made.edits.set(role, ({ meta }) => void change(meta as ListedFiles))
    made.publish()
    await expect(verifyAsNewNode(made)).rejects.toThrowCode(code)
  })
})

describe('a refresh of unchanged metadata', () => {
  it('refuses a timestamp that is one byte above the limit', async () => {
    const made = forge('tuf')
    const trust = await createTrust(made.pinned(), made.parts)
    await trust.refresh()
    const timestamp = made.files.get('timestamp.json')!
    made.files.set('timestamp.json', timestamp.padEnd(MAX_TIMESTAMP_BYTES))
    await expect(trust.refresh()).resolves.toMatchObject({ checked: NOW })
    made.files.set('timestamp.json', timestamp.padEnd(MAX_TIMESTAMP_BYTES + 1))
    await expect(trust.refresh()).rejects.toThrowCode('METADATA_TOO_LARGE')
  })

  it('refuses a clock that was set back by one millisecond more than the tolerance', async () => {
    const made = forge('tuf')
    const trust = await createTrust(made.pinned(), made.parts)
    await trust.refresh()
    made.parts.clock = NOW - CLOCK_TOLERANCE_MS
    await expect(trust.refresh()).resolves.toMatchObject({ checked: NOW })
    made.parts.clock -= 1
    await expect(trust.refresh()).rejects.toThrowCode('CLOCK_SET_BACK')
  })
})

import { readdirSync } from 'node:fs'
import { dirname, join } from 'node:path'
import {
  clearWrapper,
  createNodeKey,
  exportPrivateKey,
  type KeyFileContent,
  openEvictionFile,
  openKeyFile,
} from '@leastwise/identity/node/parts'
import { noEvictions } from '@leastwise/identity/parts'
import { describe, expect, it } from 'vitest'
import { type Files, systemFiles } from '../../../../packages/identity/src/node/disk/files.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { testClusterId } from '../../../support/test-authority.ts'

const OTHER_PROCESS = 'another process is using'
const content: KeyFileContent = {
  privateKey: exportPrivateKey(createNodeKey('ed25519')),
  certificateChain: null,
  trustBundle: '',
  companion: {},
}
const adding = (name: string) => (found: KeyFileContent) => ({
  ...found,
  companion: { ...found.companion, [name]: Uint8Array.of(1) },
})

const interruptedBy = (other: () => Promise<unknown>): Files => ({
  ...systemFiles,
  rename: async (from, to) => {
    await other()
    await systemFiles.rename(from, to)
  },
})

describe('an update of a key file names the other process, and keeps its change,', () => {
  it('if that one has made an update since the read', async () => {
    const path = join(tempDir(), 'node.key')
    await using slow = await openKeyFile(path)
    await using other = await openKeyFile(path)
    await other.save(content, clearWrapper)
    const change = async (found: KeyFileContent): Promise<KeyFileContent> => {
      await other.update(adding('other'), clearWrapper)
      return adding('slow')(found)
    }
    await expect(slow.update(change, clearWrapper)).rejects.toThrow(OTHER_PROCESS)
    expect(Object.keys((await slow.load(clearWrapper))!.companion)).toEqual(['other'])
    expect(readdirSync(dirname(path))).toEqual(['node.key'])
  })

  it('if that one makes an update just before the rename', async () => {
    const path = join(tempDir(), 'node.key')
    await using other = await openKeyFile(path)
    await other.save(content, clearWrapper)
    const files = interruptedBy(async () => await other.update(adding('other'), clearWrapper))
    await using slow = await openKeyFile(path, { files })
    await expect(slow.update(adding('slow'), clearWrapper)).rejects.toThrow(OTHER_PROCESS)
    expect(Object.keys((await slow.load(clearWrapper))!.companion)).toEqual(['other'])
  })
})

it('a save of evictions names the other process, if that one opens the file meanwhile', async () => {
  const [path, clusterId] = [join(tempDir(), 'evictions'), testClusterId(1)]
  const files = interruptedBy(async () => await (await openEvictionFile(path, { clusterId })).close())
  await using file = await openEvictionFile(path, { clusterId, files })
  await expect(file.save(noEvictions)).rejects.toThrow(OTHER_PROCESS)
})

import { mkdirSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { clearWrapper } from '@leastwise/mtls/key-file/key-file.ts'
import { createTrust, type Repository } from 'leastwise/trust'
import {
  createPublisher,
  directorySource,
  openPublisher,
  type PublisherOptions,
  systemTrust,
} from 'leastwise/trust/node'
import { createAgeKey } from '../../../blocks/trust/src/node/sealed/age.ts'
import { tempDir } from '../../support/temp-dir.ts'

type Files = readonly (readonly [name: string, content: Uint8Array])[]

export function writeFiles(directory: string, files: Files): void {
  for (const [name, content] of files) {
    mkdirSync(dirname(join(directory, name)), { recursive: true, mode: 0o700 })
    writeFileSync(join(directory, name), content, { mode: 0o600 })
  }
}

async function makeZone(options: Partial<PublisherOptions> = {}) {
  const directory = join(tempDir(), 'trust')
  const publisher = await createPublisher({ directory, wrapper: clearWrapper, ...options })
  const rescue = await createAgeKey()
  await publisher.createZone({ zone: 'pay', rescue: rescue.recipient })
  const readerKey = await publisher.addReader({ zone: 'pay', name: 'pool' })
  const files: Files = readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .filter((name) => statSync(join(directory, name)).isFile())
    .map((name) => [name, readFileSync(join(directory, name))])
  return { rescue, readerKey, files }
}

let common: ReturnType<typeof makeZone> | null = null

/**
 * Creates a repository with the zone `pay` and its reader `pool`.
 *
 * @param options - With options, the repository has keys of its own. Otherwise it is a copy of one that tests share.
 */
export async function createSealingZone(options?: Partial<PublisherOptions>) {
  const { rescue, readerKey, files } = await (options === undefined ? (common ??= makeZone()) : makeZone(options))
  const directory = join(tempDir(), 'trust')
  writeFiles(directory, files)
  const publisher = await openPublisher({ directory, wrapper: clearWrapper, ...options })
  const published = join(directory, 'public')
  return {
    directory,
    published,
    publisher,
    rescue,
    readerKey,
    seal: async (name: string, value: string | Uint8Array) => await publisher.seal({ zone: 'pay', name, value }),
    /** Returns what a new node verifies now. */
    verified: async (): Promise<Repository> => {
      const parts = systemTrust({ file: join(tempDir(), 'seen'), source: directorySource(published) })
      return await (await createTrust(readFileSync(join(published, '1.root.json')), parts)).refresh()
    },
  }
}

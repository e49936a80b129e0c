// What the entries for logs, keys and backups share.
import { join } from 'node:path'
import { fileKeyStore, nodeCipherSuite, systemClock, systemRandom } from 'leastwise/raftlog/node/parts'
import { unlockKeyWrapper } from 'leastwise/raftlog/parts'
import { dataKeyCache } from '../../../blocks/log/src/keys/node/data-key-cache.ts'
import { tempDir } from '../../support/temp-dir.ts'
import { SECRET } from './entry.ts'
import { port } from './values.ts'

export const [suite, random] = [nodeCipherSuite, systemRandom]
export const owner = { clusterId: 'cluster', logId: 'log' }
export const data = new TextEncoder().encode(SECRET)
export const bytesOf = (length: number, first = 1) => Uint8Array.from({ length }, (_, at) => first + at)
export const key = bytesOf(32, 101)
export const wrapper = unlockKeyWrapper(key, random)
export const newCache = () => port(dataKeyCache({ maxKeys: 2, maxAgeMs: 60_000, clock: systemClock }))
export const newPath = (): string => join(tempDir(), 'new')
export const newPlace = () => ({ ...owner, directory: newPath(), keys: fileKeyStore(newPath()), wrapper })

/** Reads a result without printing it. A wiped value gives `false`. */
export const isSecret = (bytes?: Uint8Array | null): boolean => Buffer.from(bytes ?? []).toString() === SECRET

export async function collect<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const all: Item[] = []
  for await (const item of items) all.push(item)
  return all
}

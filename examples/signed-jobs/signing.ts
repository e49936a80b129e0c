// What the operator does with a publisher.

import { generateKeyPairSync } from 'node:crypto'
import { readdir, readFile } from 'node:fs/promises'
import type { Publisher, Sealer, SignableWork } from 'leastwise/trust/node'
import { readName } from '../job-runner/fields.ts'
import type { Catalogue } from './catalogue.ts'
import { workOf } from './work.ts'

/** Encrypted and in base64, this fits into a secret of the job runner. */
const MAX_VALUE_BYTES = 48_000
export const PUBLICATION_FILE = 'publication.json'
export const TIMER_KEY_FILE = 'timer.key'

export type SealingPublisher = Publisher & Sealer

/** All that the server gets from the operator. It has no secret. */
export interface Publication {
  /** The signed files, by name. */
  files: Record<string, string>
  /** Each `value` is an encrypted file in base64. */
  sealed: { zone: string; name: string; value: string }[]
}

/** Signs each job for each of its zones, and withdraws all others. */
export async function signCatalogue(publisher: Publisher, catalogue: Catalogue): Promise<void> {
  const changes = new Map<string, SignableWork | null>()
  for (const { name } of await publisher.list()) changes.set(name, null)
  for (const [name, entry] of catalogue) {
    for (const zone of entry.zones)
      changes.set(`${name}@${zone}`, { ...workOf(entry), zone, openOutput: entry.openOutput })
  }
  await publisher.sign(Object.fromEntries(changes))
}

/** Refuses what the server would refuse, because such a value would stop each later `publish`. */
export async function sealSecret(
  publisher: SealingPublisher,
  zone: string,
  name: string,
  value: string,
): Promise<void> {
  readName(name)
  if (Buffer.byteLength(value) > MAX_VALUE_BYTES) throw new Error(`a value may have ${MAX_VALUE_BYTES} bytes at most`)
  const { zones = [] } = await publisher.status()
  const otherOwner = zones.find((each) => each.zone !== zone && each.secrets.includes(name))
  if (otherOwner) throw new Error(`the zone ${otherOwner.zone} has a secret of this name; choose another name`)
  await publisher.seal({ zone, name, value })
}

export async function withdrawSecret(publisher: Publisher, zone: string, name: string): Promise<void> {
  const { zones = [] } = await publisher.status()
  const isSealed = zones.some((each) => each.zone === zone && each.secrets.includes(name))
  if (!isSealed) throw new Error('this zone has no secret of this name')
  await publisher.sign({ [`sealed/${zone}/${name}`]: null })
}

/** This also shuts a timer's key out. */
export async function rotateSigningKeys(publisher: Publisher): Promise<void> {
  for (const role of ['root', 'targets', 'snapshot', 'timestamp'])
    await publisher.rotate(role, { keys: [await publisher.createKey()] })
}

/** Returns a key that can renew signatures, and can neither sign a job nor open a value. It replaces a former one. */
export async function createTimerKey(publisher: Publisher): Promise<string> {
  const { publicKey, privateKey } = generateKeyPairSync('ed25519')
  const timerKey = String(publicKey.export({ type: 'spki', format: 'pem' }))
  // A new timer's key makes workers forget the versions that they have seen. So the key of the older job lists must go
  // first, or the timer could bring a withdrawn job back.
  await publisher.rotate('targets', { keys: [await publisher.createKey()] })
  const operatorKey = await publisher.createKey()
  // Either key is enough, so the operator can still sign without the timer.
  for (const role of ['snapshot', 'timestamp'])
    await publisher.rotate(role, { keys: [timerKey, operatorKey], threshold: 1 })
  return String(privateKey.export({ type: 'pkcs8', format: 'pem' }))
}

export async function collectPublication(publisher: SealingPublisher, directory: string): Promise<Publication> {
  const publication: Publication = { files: {}, sealed: [] }
  for (const name of await readdir(`${directory}/public`)) {
    // A file manager may have left files of its own.
    if (name.endsWith('.json')) publication.files[name] = await readFile(`${directory}/public/${name}`, 'utf8')
  }
  const { zones = [] } = await publisher.status()
  for (const { zone } of zones) {
    for (const [name, file] of await publisher.sealedFiles({ zone })) {
      publication.sealed.push({ zone, name, value: Buffer.from(file).toString('base64') })
    }
  }
  return publication
}

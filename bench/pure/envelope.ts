import { ok } from 'node:assert/strict'
import { createCipheriv, createDecipheriv, generateKeySync, randomBytes } from 'node:crypto'
import { FlattenedEncrypt, type FlattenedJWE, flattenedDecrypt, generateSecret } from 'jose'
import { type KeyStore, openEnvelope } from 'leastwise/raftlog'
import { generateUnlockKey, nodeCipherSuite, systemRandom } from 'leastwise/raftlog/node'
import type { Area } from '../row.ts'
import { compare, FLOOR, type Side } from './compare.ts'

const NAME = 'entry/7'
const SIZES = { '100 B': 100, '1 KiB': 1024, '1 MiB': 1024 * 1024 }
const [AAD, KEY] = [Buffer.from(NAME), generateKeySync('aes', { length: 256 })]
const [NONCE_BYTES, TAG_BYTES] = [12, 16]

function encryptBare(data: Uint8Array): Buffer {
  const nonce = randomBytes(NONCE_BYTES)
  const cipher = createCipheriv('aes-256-gcm', KEY, nonce).setAAD(AAD)
  return Buffer.concat([nonce, cipher.update(data), cipher.final(), cipher.getAuthTag()])
}

function decryptBare(record: Buffer): Buffer {
  const cipher = createDecipheriv('aes-256-gcm', KEY, record.subarray(0, NONCE_BYTES)).setAAD(AAD)
  const data = cipher.setAuthTag(record.subarray(-TAG_BYTES)).update(record.subarray(NONCE_BYTES, -TAG_BYTES))
  cipher.final()
  return data
}

const beside = (jose: Side['call'], floor: Side['call']): readonly Side[] => [
  { name: 'jose', call: jose },
  { name: FLOOR, call: floor, atMost: 2.7 },
]

/** `jose` has its cheapest form: AES-256-GCM directly under a key that is already imported. */
export const envelope: Area = async function* (given) {
  // A short turn may or may not have a major garbage collection, which changes its cost by half.
  const effort = { ...given, sliceMs: 3 * given.sliceMs }
  let stored: Uint8Array | null = null
  const keys: KeyStore = {
    load: async () => await Promise.resolve(stored),
    save: async (bytes) => {
      stored = await Promise.resolve(bytes)
    },
  }
  const ports = { keys, suite: nodeCipherSuite, random: systemRandom }
  using ours = await openEnvelope({
    ...ports,
    clusterId: 'c',
    logId: 'n1',
    unlockKey: generateUnlockKey(),
    create: true,
  })
  const key = await generateSecret('A256GCM')
  for (const [size, length] of Object.entries(SIZES)) {
    const data = randomBytes(length)
    const byJose = async (): Promise<FlattenedJWE> =>
      await new FlattenedEncrypt(data)
        .setProtectedHeader({ alg: 'dir', enc: 'A256GCM' })
        .setAdditionalAuthenticatedData(AAD)
        .encrypt(key)
    const [record, jwe, bare] = [ours.encrypt(NAME, data), await byJose(), encryptBare(data)]
    ok(data.equals(ours.decrypt(NAME, record)))
    const encrypting = beside(byJose, () => encryptBare(data))
    const decrypting = beside(
      async () => await flattenedDecrypt(jwe, key),
      () => decryptBare(bare),
    )
    yield* compare(`encrypt ${size}`, () => ours.encrypt(NAME, data), encrypting, effort)
    yield* compare(`decrypt ${size}`, () => ours.decrypt(NAME, record), decrypting, effort)
  }
}

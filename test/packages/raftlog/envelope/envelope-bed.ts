import { systemRandom } from '@leastwise/base/node/crypto.ts'
import { generateUnlockKey } from '@leastwise/base/node/unlock-key.ts'
import { nodeCipherSuite } from '@leastwise/raftlog/node/cipher-suite.ts'
import { type Envelope, type KeyStore, type KeyWrapper, openEnvelope, unlockKeyWrapper } from 'leastwise/raftlog'

export type Options = Parameters<typeof openEnvelope>[0]

export const KEY: string = generateUnlockKey()
export const NEXT_KEY: string = generateUnlockKey()
export const DATA: Uint8Array = Uint8Array.of(4, 2)

/** Each call gives a new object. Equal numbers give the same key. */
export const wrapperFor = (byte: number): KeyWrapper => unlockKeyWrapper(new Uint8Array(32).fill(byte), systemRandom)

export class MemoryKeys implements KeyStore {
  bytes: Uint8Array | null
  /** The bytes of each save that has timed out. */
  readonly late: Uint8Array[] = []
  /** How many of the next saves time out. */
  timeouts = 0

  constructor(bytes: Uint8Array | null = null) {
    this.bytes = bytes
  }

  async load(): Promise<Uint8Array | null> {
    return await Promise.resolve(this.bytes)
  }

  async save(bytes: Uint8Array): Promise<void> {
    await Promise.resolve()
    if (this.timeouts > 0) {
      this.timeouts -= 1
      this.late.push(bytes)
      throw new Error('timed out')
    }
    this.bytes = bytes
  }
}

const DEFAULTS = { clusterId: 'c', logId: 'n1', unlockKey: KEY, suite: nodeCipherSuite, random: systemRandom }

export const open = async (keys: KeyStore, more: Partial<Options> = {}): Promise<Envelope> =>
  await openEnvelope({ ...DEFAULTS, keys, ...more })

/** Creates an envelope, and a record with the name `1`. */
export async function setUp(more: Partial<Options> = {}) {
  const keys = new MemoryKeys()
  const envelope = await open(keys, { create: true, ...more })
  return { keys, envelope, record: envelope.encrypt('1', DATA) }
}

// A host writes, compacts, changes its keys and restarts, while the saves of its keys fail or arrive late.

import * as fc from 'fast-check'
import type { Envelope, KeyStore } from 'leastwise/raftlog'
import { expect, it } from 'vitest'
import { MemoryKeys, open, wrapperFor } from '../packages/raftlog/envelope/envelope-bed.ts'
import '../support/seeded-laws.ts'

const FAULTS = ['none', 'lost', 'unanswered', 'late', 'unreadable'] as const
const CHANGES = ['rotate', 'replaceKek', 'prune'] as const
const ACTIONS = ['write', 'encrypt', 'compact', 'arrive', 'restart', 'retry'] as const
const FAILURE = new Error('the storage has failed')
type Change = (typeof CHANGES)[number]

class FaultyKeys implements KeyStore {
  bytes: Uint8Array | null = null
  fault: (typeof FAULTS)[number] = 'none'
  /** A conditional save takes effect only on the bytes that `load` has returned before it. */
  isConditional = false
  readonly late: (() => void)[] = []
  #failsNextLoad = false

  async load(): Promise<Uint8Array | null> {
    if (!this.#failsNextLoad) return await Promise.resolve(this.bytes)
    this.#failsNextLoad = false
    throw FAILURE
  }

  async save(bytes: Uint8Array): Promise<void> {
    const before = await this.load()
    const write = (): void => {
      if (!this.isConditional || this.bytes === before) this.bytes = bytes
    }
    if (this.fault === 'late') this.late.push(write)
    else if (this.fault !== 'lost') write()
    if (this.fault === 'unreadable') this.#failsNextLoad = true
    else if (this.fault !== 'none') throw FAILURE
  }

  /** Without a condition, a late save may overtake only its retries. */
  settle(): void {
    if (!this.isConditional) for (const write of this.late.splice(0)) write()
  }
}

class Host {
  readonly #keys: FaultyKeys
  readonly #stored = new Map<string, Uint8Array>()
  readonly #waiting = new Map<string, Uint8Array>()
  #envelope: Envelope
  #count = 0
  /** The number of the confirmed KEK. During a change, `#nextKek` is one more. */
  #kek = 1
  #nextKek = 1
  #failed: Change | null = null
  /** Whether a save of a former process may still arrive. */
  #hasOrphans = false

  constructor(keys: FaultyKeys, envelope: Envelope) {
    this.#keys = keys
    this.#envelope = envelope
  }

  encrypt(): void {
    this.#count += 1
    const name = `entry/${this.#count}`
    this.#waiting.set(name, this.#envelope.encrypt(name, Buffer.from(name)))
  }

  write(): void {
    this.encrypt()
    for (const [name, record] of this.#waiting) this.#stored.set(name, record)
    this.#waiting.clear()
  }

  compact(): void {
    for (const name of [...this.#stored.keys()].slice(0, -1)) this.#stored.delete(name)
  }

  async arrive(): Promise<void> {
    this.#keys.late.shift()?.()
    if (!this.#hasOrphans) return
    // The envelope takes such a save for that of a second writer, and changes no key until it is opened again.
    await this.check()
    await this.restart()
  }

  async restart(): Promise<void> {
    this.#envelope[Symbol.dispose]()
    this.#waiting.clear()
    this.#keys.settle()
    this.#keys.fault = 'none'
    this.#hasOrphans = this.#keys.late.length > 0
    this.#envelope = await this.#open(this.#keys)
    this.#kek = this.#nextKek
    this.#failed = null
  }

  async retry(): Promise<void> {
    if (this.#failed !== null) await this.change(this.#failed)
  }

  async change(kind: Change): Promise<void> {
    if (kind !== this.#failed) this.#keys.settle()
    if (kind !== 'replaceKek' && this.#nextKek !== this.#kek) {
      await expect(this.#call(kind)).rejects.toThrowCode('LOG_BUSY')
      return
    }
    if (kind === 'replaceKek') this.#nextKek = this.#kek + 1
    this.#failed = this.#keys.fault === 'none' ? null : kind
    if (this.#failed !== null) {
      await expect(this.#call(kind)).rejects.toBe(FAILURE)
      return
    }
    await this.#call(kind)
    this.#kek = this.#nextKek
  }

  /** Reads each record in this process, and as after a crash. The last retired KEK must not open the keys. */
  async check(): Promise<void> {
    using afterCrash = await this.#open(new MemoryKeys(this.#keys.bytes))
    const records = [...this.#stored, ...this.#waiting]
    for (const envelope of [this.#envelope, afterCrash])
      for (const [name, record] of records) expect(Buffer.from(envelope.decrypt(name, record)).toString()).toBe(name)
    await expect(open(this.#keys, { unlockKey: wrapperFor(this.#kek - 1) })).rejects.toThrowCode('KEYS_WRONG')
  }

  async #open(keys: KeyStore): Promise<Envelope> {
    return await open(keys, { unlockKey: [...new Set([this.#nextKek, this.#kek])].map(wrapperFor) })
  }

  async #call(kind: Change): Promise<void> {
    if (kind === 'prune') await this.#envelope.prune(this.#stored.values())
    else if (kind === 'rotate') await this.#envelope.rotate()
    else await this.#envelope.rotate(wrapperFor(this.#nextKek))
  }
}

const STEPS = fc.array(
  fc.tuple(
    fc.constantFrom(...CHANGES, ...ACTIONS, 'retry', 'write'),
    fc.constantFrom(...FAULTS, 'none', 'none', 'late'),
  ),
  { maxLength: 40, size: 'max' },
)
const isChange = (step: string): step is Change => CHANGES.includes(step as Change)

it.each([
  ['a late save overtakes its retries', false],
  ['a conditional save arrives at any time', true],
])('each acknowledged record of an envelope stays readable if %s', async (_, isConditional) => {
  const property = fc.property(STEPS, async (steps) => {
    const keys = Object.assign(new FaultyKeys(), { isConditional })
    const host = new Host(keys, await open(keys, { unlockKey: wrapperFor(1), create: true }))
    host.write()
    for (const [step, fault] of steps) {
      keys.fault = fault
      await (isChange(step) ? host.change(step) : host[step]())
      await host.check()
    }
  })
  await fc.assert(property, { numRuns: 80 })
})

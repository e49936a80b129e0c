// Rotates and prunes the keys of an envelope, while its store and its key wrappers fail. A lost save may arrive late,
// and another call may begin during a save. The trace has the stored bytes, and says which keys are still in memory.

import { createHash } from 'node:crypto'
import type { Envelope, KeyWrapper } from '@leastwise/raftlog'
import { nodeCipherSuite } from '@leastwise/raftlog/node'
import type { Scenario, Stage } from './scenario.ts'

const STEPS = 50
const FAULTS = ['load', 'save', 'response', 'column', 'wrap', 'unwrap'] as const

const digestOf = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex').slice(0, 12)

class Scene {
  readonly stage: Stage
  readonly records = new Map<string, Uint8Array>()
  /** Each random value and each unwrapped key that the envelopes have got. */
  readonly secrets: Uint8Array[] = []
  envelope: Envelope | undefined
  stored: Uint8Array | null = null
  lostSave: Uint8Array | undefined
  fault: (typeof FAULTS)[number] | undefined
  duringSave: (() => Promise<unknown>) | undefined
  kek = this.wrapper(1)

  constructor(stage: Stage) {
    this.stage = stage
  }

  failAt(place: Scene['fault']): void {
    if (this.fault === place) throw new Error(`the ${place} fails`)
  }

  watch(secret: Uint8Array): Uint8Array<ArrayBuffer> {
    const copy = new Uint8Array(secret)
    this.secrets.push(copy)
    return copy
  }

  /** Two wrappers with one number are the same KEK. */
  wrapper(kekNumber: number): KeyWrapper {
    return {
      id: `kek-${kekNumber}`,
      wrap: async (key) => {
        this.stage.trace.note('wrap with', kekNumber)
        this.failAt('wrap')
        return Uint8Array.of(kekNumber, ...key.map((byte) => byte ^ kekNumber))
      },
      unwrap: async (wrapped) => {
        this.stage.trace.note('unwrap with', kekNumber)
        this.failAt('unwrap')
        return wrapped[0] === kekNumber ? this.watch(wrapped.subarray(1).map((byte) => byte ^ kekNumber)) : null
      },
    }
  }

  readonly keys = {
    load: async (): Promise<Uint8Array | null> => {
      this.failAt('load')
      return this.stored
    },
    save: async (bytes: Uint8Array): Promise<void> => {
      this.stage.trace.note('save', digestOf(bytes))
      const { duringSave } = this
      this.duringSave = undefined
      await duringSave?.()
      if (this.fault === 'save') this.lostSave = bytes
      this.failAt('save')
      this.stored = this.fault === 'column' ? bytes.subarray(0, -1) : bytes
      if (this.fault === 'column') this.fault = undefined
      this.failAt('response')
    },
  }

  async open(): Promise<void> {
    const { release, dice, trace } = this.stage
    this.envelope?.[Symbol.dispose]()
    const options = {
      clusterId: 'cluster',
      logId: 'log',
      keys: this.keys,
      unlockKey: dice.oneIn(2) ? this.kek : [this.wrapper(1), this.wrapper(2)],
      create: !dice.oneIn(4),
      suite: nodeCipherSuite,
      random: { bytes: (length: number) => this.watch(dice.bytes(length)) },
    }
    this.envelope = await trace.call('open', () => release.openEnvelope(options), Object.keys)
  }

  async act(envelope: Envelope): Promise<void> {
    const { dice, trace } = this.stage
    const name = dice.pick(['a', 'b', 'c'])
    const roll = dice.below(100)
    if (roll < 20) {
      const record = await trace.call('encrypt', async () => envelope.encrypt(name, Uint8Array.of(roll)), digestOf)
      if (record !== undefined) this.records.set(name, record)
    } else if (roll < 30) await trace.call('decrypt', async () => envelope.decrypt(name, this.records.get(name)!))
    else if (roll < 50) await trace.call('rotate', () => envelope.rotate())
    else if (roll < 78) {
      if (dice.oneIn(2)) this.kek = this.wrapper(dice.pick([1, 2]))
      await trace.call(`rotate to ${this.kek.id}`, () => envelope.rotate(this.kek))
    } else if (roll < 96) await trace.call('prune', () => envelope.prune([...this.records.values()]))
    else envelope[Symbol.dispose]()
  }
}

async function play(stage: Stage): Promise<void> {
  const { dice, trace } = stage
  const scene = new Scene(stage)
  for (let step = 0; step < STEPS; step += 1) {
    const { envelope, lostSave } = scene
    scene.lostSave = undefined
    scene.fault = step > 0 && dice.oneIn(3) ? dice.pick(FAULTS) : undefined
    scene.duringSave = envelope !== undefined && dice.oneIn(5) ? () => scene.act(envelope) : undefined
    if (envelope === undefined || dice.oneIn(8)) await scene.open()
    else await scene.act(envelope)
    if (lostSave !== undefined && dice.oneIn(2)) scene.stored = lostSave
    const unwiped = scene.secrets.flatMap((secret, index) => (secret.some(Boolean) ? [index] : []))
    trace.note('in memory', unwiped.join())
  }
}

export const ENVELOPE_KEYS: Scenario = {
  play,
  seeds: 100,
  cases: [
    'a change of the unlock key is unfinished',
    'the keys are being changed',
    'the unwrap fails',
    'prune returns 1',
    'decrypt returns',
    'LOG_CLOSED',
    'LOG_MISSING',
    'STORE_FAILED',
  ],
}

// A database in memory that several servers share. A seed chooses its faults, and it notes each call.
import { createHash } from 'node:crypto'
import type { Store, StoredRecord } from '../../../../packages/base/src/node/stores/store.ts'
import type { Dice } from '../../../support/dice.ts'
import { sleep } from './simulation.ts'

export type Note = (line: string) => void

/** How badly the database works in one run. */
export interface Quality {
  /** One in so many calls has a fault. */
  readonly callsPerFault: number
  readonly maxRecordBytes: number
  /** Whether it also changes stored records, after which the state may never open again. */
  readonly damagesRecords: boolean
}

const APPEND_FAULTS = ['failed', 'full', 'lost-answer', 'sent-twice', 'late', 'slow', 'timeout', 'refused'] as const
const DAMAGING_FAULTS = ['cut', 'cut-and-sent-twice'] as const
const READ_FAULTS = ['failed', 'failed', 'slow', 'timeout'] as const
const TRIM_FAULTS = ['failed', 'timeout'] as const

type Fault = (typeof APPEND_FAULTS | typeof DAMAGING_FAULTS)[number] | 'garbled' | 'none'

/** The header line of a part, or the first letters of a whole record, and then the length and a digest. */
function describe({ index, record }: StoredRecord): string {
  const start = Buffer.from(record.subarray(0, 80)).toString('latin1')
  const header = /^(?:leastwise-\w+ 3 part )?\d+ \w{16} \d+ \d+/.exec(start)?.[0] ?? 'whole'
  return `#${index} (${header}) ${record.length} bytes ${createHash('sha1').update(record).digest('hex').slice(0, 12)}`
}

const neverAnswer = async (): Promise<never> => await new Promise(() => undefined)

export class FaultyDatabase {
  records: StoredRecord[] = []
  quality: Quality
  /** Until this value of `performance.now()`, no call gets an answer. */
  silentUntil = 0
  /** The next call that can have this fault gets it. */
  nextFault: Fault = 'none'
  readonly #dice: Dice

  constructor(dice: Dice, quality: Quality) {
    this.#dice = dice
    this.quality = quality
  }

  describeRecords(): string[] {
    return this.records.map(describe)
  }

  /** Returns the store of one server. After `signal` has aborted, that server counts as killed. */
  connect(note: Note, latencyMs: number, signal: AbortSignal): Store {
    const call = async <Result>(
      text: string,
      faults: readonly Fault[],
      run: (fault: Fault) => Result,
    ): Promise<Result> => {
      if (signal.aborted) return await neverAnswer()
      const fault = this.#chooseFault(faults)
      note(`store.${text}, fault: ${fault}`)
      if (performance.now() < this.silentUntil) return await neverAnswer()
      await sleep(fault === 'slow' ? this.#dice.below(5000) : this.#dice.below(latencyMs))
      if (fault === 'failed') throw new Error('connection reset')
      if (fault === 'timeout') await sleep(29_000 + this.#dice.below(4000))
      const result = run(fault)
      await sleep(this.#dice.below(latencyMs))
      return result
    }
    const { damagesRecords } = this.quality
    const readFaults: readonly Fault[] = damagesRecords ? [...READ_FAULTS, 'garbled'] : READ_FAULTS
    const appendFaults = damagesRecords ? [...APPEND_FAULTS, ...DAMAGING_FAULTS] : APPEND_FAULTS
    return {
      pollMs: this.#dice.pick([400, 2000, 20_000]),
      read: async (name, from) => await call(`read ${name} ${from}`, readFaults, (fault) => this.#read(from, fault)),
      append: async (name, index, record) => {
        const next = { index, record: Buffer.from(record) }
        return await call(`append ${name} ${describe(next)}`, appendFaults, (fault) => {
          const isStored = this.#append(next, fault)
          if (!isStored) note(`the store refuses #${index}`)
          return isStored
        })
      },
      trim: async (name, before) =>
        await call(`trim ${name} ${before}`, TRIM_FAULTS, () => {
          this.records = this.records.filter(({ index }) => index >= before)
        }),
    }
  }

  #chooseFault(faults: readonly Fault[]): Fault {
    const { nextFault } = this
    if (faults.includes(nextFault)) {
      this.nextFault = 'none'
      return nextFault
    }
    return this.#dice.oneIn(this.quality.callsPerFault) ? this.#dice.pick(faults) : 'none'
  }

  #read(from: number, fault: Fault): StoredRecord[] {
    const records = this.records.filter(({ index }) => index >= from)
    const copies = records.map(({ index, record }) => ({ index, record: Buffer.from(record) }))
    const lastRecord = copies.at(-1)?.record
    if (fault === 'garbled') lastRecord?.fill('?', 0, 1)
    return copies
  }

  #append(next: StoredRecord, fault: Fault): boolean {
    if (next.record.length > this.quality.maxRecordBytes) throw new Error('packet too large')
    if (fault === 'full') throw Object.assign(new Error('no space left on device'), { code: 'ENOSPC' })
    if (fault === 'refused') return false
    if (fault === 'late') {
      void sleep(this.#dice.size(3000)).then(() => this.#insert(next))
      throw new Error('query timed out')
    }
    const isStored = this.#insert(fault.startsWith('cut') ? { ...next, record: next.record.subarray(0, -1) } : next)
    if (fault === 'lost-answer') throw new Error('connection reset')
    return isStored && !fault.endsWith('sent-twice')
  }

  #insert(next: StoredRecord): boolean {
    const isNext = next.index === (this.records.at(-1)?.index ?? -1) + 1
    if (isNext) this.records.push(next)
    return isNext
  }
}

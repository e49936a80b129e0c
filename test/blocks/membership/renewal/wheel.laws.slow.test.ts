import * as fc from 'fast-check'
import { createSchedule, type Schedule } from 'leastwise/identity/parts'
import { describe, expect, it } from 'vitest'
import { MAX_SCHEDULED } from '../../../../blocks/membership/src/renewal/schedule.ts'

/** A simple model of a schedule: a list that is sorted at each read. */
function sortedList() {
  const entries = new Map<number, number>()
  const inOrder = (): [number, number][] => [...entries].sort(([a, x], [b, y]) => x - y || a - b)
  return {
    add: (id: number, at: number) => entries.set(id, at),
    cancel: (id: number) => entries.delete(id),
    take: (now: number, max: number): number[] => {
      const taken = inOrder()
        .filter(([, at]) => at <= now)
        .slice(0, max)
        .map(([id]) => id)
      for (const id of taken) entries.delete(id)
      return taken
    },
    nextAt: (): number | null => inOrder()[0]?.[1] ?? null,
    instantOf: (id: number): number | null => entries.get(id) ?? null,
    size: () => entries.size,
  }
}

const id = fc.oneof(fc.nat(15), fc.nat(3000))
const at = fc.oneof(fc.integer({ min: -20, max: 20 }), fc.double({ noNaN: true, noDefaultInfinity: true }))

class Add implements fc.Command<ReturnType<typeof sortedList>, Schedule> {
  readonly id: number
  readonly at: number
  constructor(id: number, at: number) {
    this.id = id
    this.at = at
  }
  check = (): boolean => true
  run(model: ReturnType<typeof sortedList>, real: Schedule): void {
    model.add(this.id, this.at)
    real.add(this.id, this.at)
    expect(real.instantOf(this.id)).toBe(this.at)
  }
  toString = (): string => `add(${this.id}, ${this.at})`
}

class Cancel implements fc.Command<ReturnType<typeof sortedList>, Schedule> {
  readonly id: number
  constructor(id: number) {
    this.id = id
  }
  check = (): boolean => true
  run(model: ReturnType<typeof sortedList>, real: Schedule): void {
    expect([real.cancel(this.id), real.instantOf(this.id)]).toEqual([model.cancel(this.id), null])
  }
  toString = (): string => `cancel(${this.id})`
}

/** Takes the due entries at any time, because the clock may jump in both directions. */
class Take implements fc.Command<ReturnType<typeof sortedList>, Schedule> {
  readonly now: number
  readonly max: number
  constructor(now: number, max: number) {
    this.now = now
    this.max = max
  }
  check = (): boolean => true
  run(model: ReturnType<typeof sortedList>, real: Schedule): void {
    const seen = [real.take(this.now, this.max), real.nextAt(), real.size()]
    expect(seen).toEqual([model.take(this.now, this.max), model.nextAt(), model.size()])
  }
  toString = (): string => `take(${this.now}, ${this.max})`
}

const commands = fc.commands(
  [
    fc.tuple(id, at).map(([each, when]) => new Add(each, when)),
    id.map((each) => new Cancel(each)),
    fc.tuple(at, fc.nat(8)).map(([now, max]) => new Take(now, max)),
  ],
  { maxCommands: 200, size: 'max' },
)

describe('a schedule', () => {
  it('law: agrees with a sorted list for any additions, moves, cancellations and clock jumps', async () => {
    await fc.assert(
      fc.property(fc.nat(40), commands, (capacity, orders) => {
        fc.modelRun(() => ({ model: sortedList(), real: createSchedule({ capacity }) }), orders)
      }),
      { numRuns: 200 },
    )
  })

  it('law: returns each entry once and in order, for any batch size', async () => {
    await fc.assert(
      fc.property(fc.array(at, { maxLength: 600 }), fc.integer({ min: 1, max: 50 }), (instants, max) => {
        const schedule = createSchedule()
        instants.forEach((when, each) => {
          schedule.add(each, when)
        })
        const taken: number[] = []
        while (schedule.size() > 0) taken.push(...schedule.take(Number.MAX_VALUE, max))
        const expected = instants.map((_, each) => each).sort((a, b) => instants[a]! - instants[b]! || a - b)
        expect(taken).toEqual(expected)
      }),
    )
  })

  it('holds times that are too far away for a timer', () => {
    const schedule = createSchedule()
    const century = 100 * 365 * 86_400_000
    schedule.add(3, century)
    expect(schedule.take(century - 1, 1)).toEqual([])
    expect(schedule.nextAt()).toBe(century)
    expect(schedule.take(century, 1)).toEqual([3])
    expect(schedule.nextAt()).toBe(null)
  })

  it('requires ids and capacities that are whole numbers in range, and finite times', () => {
    const schedule = createSchedule()
    for (const wrong of [-1, 1.5, Number.NaN, MAX_SCHEDULED])
      expect(() => {
        schedule.add(wrong, 0)
      }).toThrow(RangeError)
    for (const wrong of [Number.NaN, Infinity, -Infinity])
      expect(() => {
        schedule.add(0, wrong)
      }).toThrow(RangeError)
    for (const capacity of [-1, 0.5, MAX_SCHEDULED + 1]) expect(() => createSchedule({ capacity })).toThrow(RangeError)
    expect(schedule.size()).toBe(0)
    for (const nobody of [0, -1, 0.5, 1e9]) {
      expect(schedule.cancel(nobody)).toBe(false)
      expect(schedule.instantOf(nobody)).toBe(null)
    }
  })
})

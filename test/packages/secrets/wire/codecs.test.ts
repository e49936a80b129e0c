import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  assignmentsOf,
  catalogueHistory,
  completeSet,
  createHold,
  decodeAssignmentSet,
  decodeCatalogueEvent,
  encodeAssignmentSet,
  encodeCatalogueEvent,
} from 'leastwise/secrets'
import { describe, expect, it } from 'vitest'
import { incrementalSet } from '../assignments/incremental-set.ts'
import { bytesOf, createSecret, driveCatalogue, grantTask, textOf } from '../catalogue/catalogue-driver.ts'

const catalogue = driveCatalogue()
catalogue.run(createSecret('s1', 'db', 'first'))
catalogue.run({ type: 'update-labels', id: 's1', labels: { value: 'text' }, version: 1, now: 1001 })
catalogue.run(grantTask('t1', 'n1', 's1'))
const before = assignmentsOf(catalogue.state(), 'n1')
catalogue.run({ type: 'update', id: 's1', value: Uint8Array.of(0, 255), now: 1002 })
catalogue.run({ type: 'rollback', id: 's1', now: 1003 })
catalogue.run({ type: 'retire', id: 's1', valueVersion: 2, now: 1004 })
catalogue.run({ type: 'update', id: 's1', value: bytesOf('last'), next: true, now: 1005 })
catalogue.run({ type: 'switch', id: 's1', valueVersion: 4, now: 1006 })
catalogue.run(grantTask('t2', 'n1', 's1'))
catalogue.run({ type: 'release', taskId: 't1' })
catalogue.run(createSecret('s2', 'other'))
catalogue.run({ type: 'remove', id: 's2' })
const events = [...catalogue.log, ...catalogueHistory(catalogue.state())]

describe('the codec of catalogue events', () => {
  it('round-trips each kind of event, from bytes and from text', () => {
    expect(new Set(events.map(({ type }) => type)).size).toBe(9)
    for (const event of events) {
      expect(decodeCatalogueEvent(encodeCatalogueEvent(event))).toEqual(event)
      expect(decodeCatalogueEvent(textOf(encodeCatalogueEvent(event)))).toEqual(event)
    }
  })

  it('keeps its stored form', () => {
    expect(textOf(encodeCatalogueEvent(events[0]!))).toBe(
      '{"type":"secret-created","id":"s1","name":"db","value":"Zmlyc3Q","labels":{},"at":1000}',
    )
  })

  it('neither encodes nor decodes an event with a field of a wrong type', () => {
    const stored = (event: unknown): object => JSON.parse(textOf(encodeCatalogueEvent(event as never))) as object
    for (const event of events)
      for (const [field, value] of Object.entries(event).filter(([, value]) => value !== true)) {
        // An id or a name may be a number.
        const notText = ['id', 'name', 'nodeId', 'taskId'].includes(field) ? true : 5
        const change = { [field]: typeof value === 'number' || value === null ? String(value) : notText }
        expect(() => stored({ ...event, ...change }), `${event.type} ${field}`).toThrow(TypeError)
        expect(() => decodeCatalogueEvent(JSON.stringify({ ...stored(event), ...change }))).toThrowCode(
          'CATALOGUE_EVENT_INVALID',
        )
      }
    const references = [{ secretId: 's1', target: 'db', uid: null, gid: null, mode: '0400' }]
    expect(() => stored({ type: 'task-granted', taskId: 't', nodeId: 'n', references })).toThrow('references[].mode')
    expect(() => stored({ type: 'value-switched', id: 's1' })).toThrow('event.at')
  })

  it('refuses plain JSON of an event, other data, and each truncation', () => {
    const encoded = encodeCatalogueEvent(events[0]!)
    const truncated = Array.from(encoded, (_byte, length) => encoded.subarray(0, length))
    for (const wrong of [
      JSON.stringify(events[0]),
      'null',
      '{"type":"other","id":"a"}',
      '{"type":"secret-created","id":"a"}',
      ...truncated,
    ])
      expect(() => decodeCatalogueEvent(wrong)).toThrowCode('CATALOGUE_EVENT_INVALID')
    expect(() => encodeCatalogueEvent({ ...events[0], value: '1234' } as never)).toThrow(TypeError)
  })
})

describe('the codec of assignment sets', () => {
  it('carries complete and incremental sets to a hold', async () => {
    const hold = createHold()
    const read = async (taskId: string): Promise<string> =>
      (await hold.reader(taskId).read('s1', { signal: new AbortController().signal })).expose(textOf)
    const first = decodeAssignmentSet(encodeAssignmentSet(completeSet(before)))
    expect(hold.apply(first).updated).toEqual(before.tasks)
    expect(await read('t1')).toBe('first')
    const next = incrementalSet(before, assignmentsOf(catalogue.state(), 'n1'), hold.cursor())!
    expect(hold.apply(decodeAssignmentSet(textOf(encodeAssignmentSet(next)))).removed).toEqual(['t1'])
    expect(await read('t2')).toBe('last')
  })

  it('refuses a task with a field that JSON would change', () => {
    for (const extra of [Buffer.from('a'), new Date(0), new Map(), Number.NaN, before.secrets[0]?.value])
      expect(() =>
        encodeAssignmentSet(completeSet({ secrets: [], tasks: [{ id: 't1', secretIds: [], extra }] })),
      ).toThrow(TypeError)
  })

  it('refuses plain JSON of a set, other data, and each truncation', () => {
    const encoded = encodeAssignmentSet(completeSet(before))
    const truncated = Array.from(encoded, (_byte, length) => encoded.subarray(0, length))
    for (const wrong of [
      JSON.stringify(completeSet(before)),
      'null',
      '{"changes":[]}',
      textOf(encoded).replace('"t1"', '"../t1"'),
      ...truncated,
    ])
      expect(() => decodeAssignmentSet(wrong)).toThrowCode('ASSIGNMENT_INVALID')
  })
})

describe('the stored samples of release 0.4.0', () => {
  const path = join(import.meta.dirname, '../../../vectors/secrets/codecs.json')
  if (process.env['UPDATE_VECTORS'] === '1') {
    const first = completeSet(before)
    const sets = [first, incrementalSet(before, assignmentsOf(catalogue.state(), 'n1'), first.resultsIn)!]
    const made = {
      events: events.map(encodeCatalogueEvent).map(textOf),
      sets: sets.map(encodeAssignmentSet).map(textOf),
    }
    writeFileSync(path, `${JSON.stringify(made, null, 2)}\n`)
  }
  const stored = JSON.parse(readFileSync(path, 'utf8')) as Record<'events' | 'sets', readonly string[]>

  it('decode to each kind of catalogue event', () => {
    expect(stored.events.map(decodeCatalogueEvent)).toEqual(events)
  })

  it('decode to a complete and an incremental assignment set', async () => {
    const hold = createHold()
    for (const text of stored.sets) hold.apply(decodeAssignmentSet(text))
    expect((await hold.reader('t2').read('s1', { signal: new AbortController().signal })).expose(textOf)).toBe('last')
    expect(stored.sets.map((text) => textOf(encodeAssignmentSet(decodeAssignmentSet(text))))).toEqual(stored.sets)
  })
})

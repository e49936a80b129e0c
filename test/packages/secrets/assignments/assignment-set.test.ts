import type { AssignedTask } from '@leastwise/secrets/assignments/assignment-set.ts'
import { type AssignmentSet, completeSet, Secret } from 'leastwise/secrets'
import { describe, expect, it } from 'vitest'
import {
  checkSet,
  FRESH_CURSOR,
  MAX_CURSOR_LENGTH,
  MAX_TASK_SECRETS,
} from '../../../../packages/secrets/src/assignments/assignment-set.ts'
import { bytesOf } from '../catalogue/catalogue-driver.ts'

const secret = (id: string, value = 'value', name = id) => ({ id, name, value: Secret.copyOf(bytesOf(value)) })
const task = (id: string, ...secretIds: readonly string[]): AssignedTask => ({ id, secretIds })
const set = (change: Partial<AssignmentSet<AssignedTask>>): AssignmentSet<AssignedTask> => ({
  type: 'incremental',
  appliesTo: '1',
  resultsIn: '2',
  changes: [],
  ...change,
})

describe('creating assignment sets', () => {
  it('opens a stream with a complete set of all secrets and tasks', () => {
    const [s1, t1] = [secret('s1'), task('t1', 's1')]
    expect(completeSet({ secrets: [s1], tasks: [t1] })).toEqual({
      type: 'complete',
      appliesTo: '',
      resultsIn: '1',
      changes: [
        { action: 'update', item: { kind: 'secret', secret: s1 } },
        { action: 'update', item: { kind: 'task', task: t1 } },
      ],
    })
  })
})

describe('checking assignment sets', () => {
  it('refuses an incremental set that does not apply to the cursor', () => {
    for (const appliesTo of ['2', '4', ''])
      expect(() => checkSet('3', set({ appliesTo, resultsIn: '9' }))).toThrowCode('ASSIGNMENT_GAP')
    expect(() => checkSet(FRESH_CURSOR, set({ appliesTo: '', resultsIn: '1' }))).toThrowCode('ASSIGNMENT_GAP')
    expect(() => checkSet('3', set({ appliesTo: '3', resultsIn: '4' }))).not.toThrow()
  })

  it.each<[string, Partial<AssignmentSet<AssignedTask>>, string]>([
    ['a set that leads nowhere', { resultsIn: '' }, 'ASSIGNMENT_INVALID'],
    ['a set that stands still', { resultsIn: '1' }, 'ASSIGNMENT_INVALID'],
    ['a long cursor', { resultsIn: '9'.repeat(MAX_CURSOR_LENGTH + 1) }, 'ASSIGNMENT_INVALID'],
    ['a complete set that applies to another', { type: 'complete' }, 'ASSIGNMENT_INVALID'],
    [
      'too many changes',
      {
        changes: Array.from(
          { length: 100_001 },
          () => ({ action: 'remove', item: { kind: 'task', id: 't' } }) as const,
        ),
      },
      'ASSIGNMENT_INVALID',
    ],
    ['a bad id', { changes: [{ action: 'remove', item: { kind: 'secret', id: '../x' } }] }, 'ID_INVALID'],
    [
      'a bad id of a secret',
      { changes: [{ action: 'update', item: { kind: 'secret', secret: secret('') } }] },
      'ID_INVALID',
    ],
    [
      'a bad id of a task',
      { changes: [{ action: 'update', item: { kind: 'task', task: task('a/b') } }] },
      'ID_INVALID',
    ],
    [
      'a bad id in a task',
      { changes: [{ action: 'update', item: { kind: 'task', task: task('t', '..') } }] },
      'ID_INVALID',
    ],
    [
      'an empty value',
      { changes: [{ action: 'update', item: { kind: 'secret', secret: secret('s', '') } }] },
      'SECRET_VALUE_SIZE',
    ],
    [
      'an oversize value',
      {
        changes: [
          {
            action: 'update',
            item: { kind: 'secret', secret: { ...secret('s'), value: new Secret(new Uint8Array(512_000)) } },
          },
        ],
      },
      'SECRET_VALUE_SIZE',
    ],
    [
      'a task of too many secrets',
      {
        changes: [
          {
            action: 'update',
            item: {
              kind: 'task',
              task: task('t', ...Array.from({ length: MAX_TASK_SECRETS + 1 }, (_, at) => `s${at}`)),
            },
          },
        ],
      },
      'ASSIGNMENT_INVALID',
    ],
  ])('refuses %s', (_, change, code) => {
    expect(() => {
      checkSet('1', set(change))
    }).toThrowCode(code)
  })
})

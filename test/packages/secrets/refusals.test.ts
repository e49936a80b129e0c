// Each limit at its bound, and each check where no other check stands behind it.
import type { AssignedTask } from '@leastwise/secrets/assignments/assignment-set.ts'
import {
  type AssignmentSet,
  decodeAssignmentSet,
  encodeAssignmentSet,
  encodeCatalogueEvent,
  memoryMount,
  planDelivery,
  Secret,
  secretCatalogue,
} from 'leastwise/secrets'
import { describe, expect, it } from 'vitest'
import {
  checkSet,
  MAX_CHANGES,
  MAX_CURSOR_LENGTH,
  MAX_TASK_SECRETS,
} from '../../../packages/secrets/src/assignments/assignment-set.ts'
import { checkReach } from '../../../packages/secrets/src/catalogue/reach.ts'
import { checkFiles } from '../../../packages/secrets/src/delivery/delivery-plan.ts'
import {
  checkId,
  checkLabels,
  checkValueSize,
  MAX_ID_LENGTH,
  MAX_LABELS,
  MAX_REACH,
  MAX_SECRET_BYTES,
} from '../../../packages/secrets/src/limits.ts'
import {
  MAX_PROC_TEXT_LENGTH,
  parseExitCode,
  parseMountInfo,
  parseProcessStat,
  parseSwaps,
} from '../../../packages/secrets/src/linux/proc-text.ts'
import { checkOwnership, MAX_OWNER_ID, MAX_REFERENCES } from '../../../packages/secrets/src/reference.ts'

const value = Secret.copyOf(Uint8Array.of(1, 2))
const owner = { uid: null, gid: null, mode: 0o400 }
const file = { name: 'a', value, ...owner }
const namesUpTo = (count: number): string[] => Array.from({ length: count }, (_, at) => `n${at}`)
const referencesUpTo = (count: number) => namesUpTo(count).map((target) => ({ secretId: 'a', target, ...owner }))
const options = { signal: new AbortController().signal }

const setWith = (fields: object): AssignmentSet<AssignedTask> => ({
  type: 'complete',
  appliesTo: '',
  resultsIn: '1',
  changes: [],
  ...fields,
})
const setOf = (item: object, action = 'update'): AssignmentSet<AssignedTask> => setWith({ changes: [{ action, item }] })
const taskWith = (secretIds: string[], id = 'task') => setOf({ kind: 'task', task: { id, secretIds } })
const secretWith = (fields: object) => setOf({ kind: 'secret', secret: { id: 'a', name: 'a', value, ...fields } })

const creation = { type: 'create', id: 'a', name: 'a', value: Uint8Array.of(1), labels: {}, now: 0 } as const
const { decide, evolve, initial } = secretCatalogue
const catalogue = decide(initial, creation).reduce(evolve, initial)
const grant = (fields: object) =>
  decide(catalogue, { type: 'grant', taskId: 'task', nodeId: 'node', references: [], ...fields })

describe('a limit of secrets', () => {
  it.each<[string, number, string, (size: number) => unknown]>([
    [
      'the length of a cursor',
      MAX_CURSOR_LENGTH,
      'ASSIGNMENT_INVALID',
      (size) => checkSet('', setWith({ resultsIn: '1'.repeat(size) })),
    ],
    [
      'the changes of a set',
      MAX_CHANGES,
      'ASSIGNMENT_INVALID',
      (size) => checkSet('', setWith({ changes: new Array(size) })),
    ],
    [
      'the secrets of a task',
      MAX_TASK_SECRETS,
      'ASSIGNMENT_INVALID',
      (size) => checkSet('', taskWith(namesUpTo(size))),
    ],
    ['the length of an id', MAX_ID_LENGTH, 'ID_INVALID', (size) => checkId('a'.repeat(size), 'task')],
    ['the size of a value', MAX_SECRET_BYTES, 'SECRET_VALUE_SIZE', checkValueSize],
    [
      'the labels of a secret',
      MAX_LABELS,
      'SECRET_LABELS_INVALID',
      (size) => checkLabels(Object.fromEntries(namesUpTo(size).map((key) => [key, '']))),
    ],
    ['the zones of a secret', MAX_REACH, 'SECRET_REACH_INVALID', (size) => checkReach({ zones: namesUpTo(size) })],
    [
      'the references of a grant',
      MAX_REFERENCES,
      'REFERENCE_INVALID',
      (size) => grant({ references: referencesUpTo(size) }),
    ],
    [
      'the references of a delivery',
      MAX_REFERENCES,
      'REFERENCE_INVALID',
      (size) => planDelivery('task', referencesUpTo(size), null),
    ],
    [
      'the files of a directory',
      4 * MAX_REFERENCES,
      'REFERENCE_INVALID',
      (size) =>
        checkFiles(
          'task',
          namesUpTo(size).map((name) => ({ ...file, name })),
        ),
    ],
    ['the user of a file', MAX_OWNER_ID, 'REFERENCE_INVALID', (uid) => checkOwnership({ ...owner, uid })],
    ['the mode of a file', 0o777, 'REFERENCE_INVALID', (mode) => checkOwnership({ ...owner, mode })],
    [
      'the length of a list of the kernel',
      MAX_PROC_TEXT_LENGTH,
      'PROC_TEXT_INVALID',
      (size) => parseSwaps('Filename Type Size Used Priority'.padEnd(size)),
    ],
  ])('lets the last value pass, and refuses the next: %s', (_name, limit, code, call) => {
    expect(() => call(limit)).not.toThrow()
    expect(() => call(limit + 1)).toThrowCode(code)
  })
})

describe('input with one fault', () => {
  const [grantReference] = referencesUpTo(1)
  const empty = Secret.copyOf(new Uint8Array())

  it.each<[string, string, () => unknown]>([
    [
      'a set without a cursor',
      'ASSIGNMENT_INVALID',
      () => checkSet('1', setWith({ type: 'incremental', appliesTo: '1', resultsIn: '' })),
    ],
    [
      'a set that keeps the cursor',
      'ASSIGNMENT_INVALID',
      () => checkSet('1', setWith({ type: 'incremental', appliesTo: '1' })),
    ],
    ['a complete set that follows another', 'ASSIGNMENT_INVALID', () => checkSet('', setWith({ appliesTo: '2' }))],
    ['the removal of a path', 'ID_INVALID', () => checkSet('', setOf({ kind: 'task', id: '../a' }, 'remove'))],
    ['a secret in a set with a path as its id', 'ID_INVALID', () => checkSet('', secretWith({ id: '../a' }))],
    ['an empty secret in a set', 'SECRET_VALUE_SIZE', () => checkSet('', secretWith({ value: empty }))],
    ['a task in a set with a path as its id', 'ID_INVALID', () => checkSet('', taskWith([], '../a'))],
    ['a task in a set that needs a path', 'ID_INVALID', () => checkSet('', taskWith(['../a']))],
    ['an invalid set to encode', 'ID_INVALID', () => encodeAssignmentSet(taskWith(['../a']))],
    ['an invalid set to decode', 'ASSIGNMENT_INVALID', () => decodeAssignmentSet(JSON.stringify(taskWith(['../a'])))],
    ['a new secret with a path as its id', 'ID_INVALID', () => decide(initial, { ...creation, id: '../a' })],
    ['a grant to a task with a path as its id', 'ID_INVALID', () => grant({ taskId: '../a' })],
    ['a grant to a node with a path as its id', 'ID_INVALID', () => grant({ nodeId: '../a' })],
    [
      'a grant with a path as its target',
      'REFERENCE_INVALID',
      () => grant({ references: [{ ...grantReference, target: '../a' }] }),
    ],
    [
      'a grant of a file with the setuid bit',
      'REFERENCE_INVALID',
      () => grant({ references: [{ ...grantReference, mode: 0o4400 }] }),
    ],
    [
      'a delivery of a secret with a path as its id',
      'ID_INVALID',
      () => planDelivery('task', [{ ...grantReference!, secretId: '../a' }], null),
    ],
    ['an empty file', 'SECRET_VALUE_SIZE', () => checkFiles('task', [{ ...file, value: empty }])],
    ['a negative user', 'REFERENCE_INVALID', () => checkOwnership({ ...owner, uid: -1 })],
    ['a negative mode', 'REFERENCE_INVALID', () => checkOwnership({ ...owner, mode: -1 })],
    ['an empty list of zones', 'SECRET_REACH_INVALID', () => checkReach({ zones: [] })],
    ['a label with a line break in its key', 'SECRET_LABELS_INVALID', () => checkLabels({ 'a\n': '' })],
    ['a label with a line break in its value', 'SECRET_LABELS_INVALID', () => checkLabels({ a: '\n' })],
    ['a mount without its separator', 'PROC_TEXT_INVALID', () => parseMountInfo('1 2 0:1 / /a rw tmpfs tmpfs rw')],
    ['a mount without its last field', 'PROC_TEXT_INVALID', () => parseMountInfo('1 2 0:1 / /a rw - tmpfs tmpfs')],
    ['a mount at a relative path', 'PROC_TEXT_INVALID', () => parseMountInfo('1 2 0:1 / a rw - tmpfs tmpfs rw')],
    ['a process with a number as its state', 'PROC_TEXT_INVALID', () => parseProcessStat(`1 (a) 1${' 0'.repeat(19)}`)],
    ['a process without its start time', 'PROC_TEXT_INVALID', () => parseProcessStat('1 (a) S 0')],
  ])('is refused: %s', (_name, code, call) => {
    expect(call).toThrowCode(code)
  })

  it.each<[string, () => unknown]>([
    ['bytes in place of a secret in a set', () => checkSet('', secretWith({ value: { sizeBytes: 1 } }))],
    ['bytes in place of a secret in a file', () => checkFiles('task', [{ ...file, value: { sizeBytes: 1 } as never }])],
    ['a consumer with the name of a user', () => planDelivery('task', [], { uid: 'root' as never, gid: 0 })],
    ['a label with an object as its value', () => checkLabels({ a: {} as never })],
    [
      'an event with an object in a label',
      () => encodeCatalogueEvent({ type: 'secret-labelled', id: 'a', labels: { a: {} as never }, version: 2, at: 0 }),
    ],
    ['a grant with a text as its time', () => grant({ now: 'today' })],
  ])('is a wrong argument: %s', (_name, call) => {
    expect(call).toThrow(TypeError)
  })
})

it.each([
  ['Z', 256, 1],
  ['S', 256, null],
  ['Z', 9, null],
])('a process in the state %s with the status %i has the exit code %s', (state, status, code) => {
  expect(parseExitCode(`1 (a) ${state}${' 0'.repeat(48)} ${status}`)).toBe(code)
})

it('a rotation that has switched goes back only to its former value, and only before that value expires', () => {
  const commands = [
    { type: 'update', id: 'a', value: Uint8Array.of(2), expiresAt: 10, keep: 5, now: 1 },
    { type: 'update', id: 'a', value: Uint8Array.of(3), next: true, now: 2 },
    { type: 'switch', id: 'a', valueVersion: 3, now: 3 },
  ] as const
  const switched = commands.reduce((state, command) => decide(state, command).reduce(evolve, state), catalogue)
  expect(decide(switched, { type: 'rollback', id: 'a', now: 9 })).toContainEqual(expect.objectContaining({ from: 2 }))
  expect(() => decide(switched, { type: 'rollback', id: 'a', to: 1, now: 9 })).toThrowCode('SECRET_ROTATING')
  expect(() => decide(switched, { type: 'rollback', id: 'a', now: 10 })).toThrow('continue the rotation')
})

it('a rollback before the switch names the rotation as the cause, also without a former value', () => {
  const update = { type: 'update', id: 'a', value: Uint8Array.of(2), next: true, now: 1 } as const
  const rotating = decide(catalogue, update).reduce(evolve, catalogue)
  expect(() => decide(rotating, { type: 'rollback', id: 'a', now: 2 })).toThrowCode('SECRET_ROTATING')
})

describe('a mount in memory', () => {
  it('takes files up to its capacity, and not one byte more', async () => {
    await memoryMount({ capacityBytes: 2 }).place('task', owner, [file], options)
    await expect(memoryMount({ capacityBytes: 1 }).place('task', owner, [file], options)).rejects.toThrowCode(
      'MOUNT_FULL',
    )
  })

  it('exchanges only valid files, and only those that were placed as exchangeable', async () => {
    const mount = memoryMount()
    await mount.place('fixed', owner, [file], options)
    await mount.place('task', owner, [file], { ...options, exchangeable: true })
    await expect(mount.exchange('fixed', [file], options)).rejects.toThrowCode('TASK_WITHDRAWN')
    await expect(mount.exchange('task', [file, file], options)).rejects.toThrowCode('TARGET_DUPLICATE')
  })
})

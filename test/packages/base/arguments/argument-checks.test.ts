import { runInNewContext } from 'node:vm'
import {
  checkArray,
  checkBytes,
  checkEpochMs,
  checkNumber,
  checkObject,
  checkOneOf,
  checkString,
  checkWholeNumber,
} from '@leastwise/base'
import { describe, expect, it } from 'vitest'

type Check = (name: string, value: unknown) => void
const checkRole: Check = (name, value) => checkOneOf(name, value, ['manager', 'worker'])

const CASES: readonly (readonly [string, Check, valid: readonly unknown[], wrong: readonly unknown[]])[] = [
  [
    'checkBytes',
    checkBytes,
    [new Uint8Array(0), Buffer.from('a'), runInNewContext('new Uint8Array(1)')],
    ['1234', 4, [1], { 0: 1 }, new ArrayBuffer(1), new Uint16Array(1), { [Symbol.toStringTag]: 'Uint8Array' }],
  ],
  ['checkString', checkString, ['', 'a'], [1, ['a'], Buffer.from('a')]],
  ['checkEpochMs', checkEpochMs, [0, 1.5, -1], [new Date(0), '1', 1n, Number.NaN, Number.POSITIVE_INFINITY]],
  ['checkNumber', checkNumber, [0, 1.5, -1], ['1', Number.NaN]],
  ['checkWholeNumber', checkWholeNumber, [0, 7], [-1, 1.5, '1', 1n, 2 ** 53]],
  ['checkArray', checkArray, [[]], ['ab', new Set(), new Uint8Array(1)]],
  ['checkObject', checkObject, [{}, Object.create(null)], [[], 'a']],
  ['checkOneOf', checkRole, ['worker'], ['Worker', ['worker'], 0]],
]

describe('the checks of arguments', () => {
  it.each(CASES)('%s accepts valid values, and throws a TypeError for all others', (_name, check, valid, wrong) => {
    for (const value of valid) expect(() => check('value', value)).not.toThrow()
    for (const value of [...wrong, null, undefined]) expect(() => check('value', value)).toThrow(TypeError)
  })

  it('name the argument and the type of the value, but never the value', () => {
    expect(() => checkBytes('value', 'correct horse')).toThrow(/^value must be a Uint8Array, but is a string$/)
    expect(() => checkEpochMs('now', new Date(0))).toThrow(/^now must be a number of .*, but is a Date$/)
    expect(() => checkRole('role', 'correct horse')).toThrow(/^role must be 'manager' or 'worker'$/)
  })
})

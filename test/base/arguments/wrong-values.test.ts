import { describe, expect, it } from 'vitest'
import { checkNodeId, checkSpiffeId, checkZone } from '../../../packages/identity/src/helpers/argument-checks.ts'

describe('the message for a wrong value of the right type', () => {
  it('names the rule for the ids and zones of an identity, and never quotes the value', () => {
    expect(() => checkZone('zone', 'Pay')).toThrow(/a letter first, but is a string$/)
    expect(() => checkZone('zone', 'pay\n')).toThrow(/but is a string with white space at its start or end$/)
    expect(() => checkNodeId('nodeId', 'worker-1')).toThrow(/a-z, as createId returns it, but is a string$/)
    expect(() => checkSpiffeId('id', '')).toThrow(/accepts it, but is an empty string$/)
  })
})

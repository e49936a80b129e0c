import { describe, expect, it } from 'vitest'
import { checkNodeId, checkSpiffeId, checkZone } from '../../../packages/identity/src/helpers/argument-checks.ts'

describe('the message for a wrong value of the right type', () => {
  it('names the cause for the ids and zones of an identity, and never quotes the value', () => {
    expect(() => checkZone('zone', 'Pay')).toThrow(/a letter first, but is a string with upper-case letters$/)
    expect(() => checkNodeId('nodeId', 'worker-1')).toThrow(
      /a-z, as createId returns it, but is a string of 8 characters$/,
    )
    expect(() => checkNodeId('nodeId', `${'a'.repeat(24)}_`)).toThrow(/at position 25$/)
    expect(() => checkSpiffeId('id', 'shop')).toThrow(/accepts it$/)
  })
})

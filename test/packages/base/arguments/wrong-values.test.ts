import { checkArgument } from '@leastwise/base'
import { describe, expect, it } from 'vitest'
import { NODE_ID, SPIFFE_ID, ZONE } from '../../../../packages/identity/src/certificate/option-rules.ts'

describe('the message for a wrong value of the right type', () => {
  it('names the rule for the ids and zones of an identity, and never quotes the value', () => {
    expect(() => checkArgument('call', 'zone', 'Pay', ZONE)).toThrow(/a letter first, but is a string$/)
    expect(() => checkArgument('call', 'zone', 'pay\n', ZONE)).toThrow(
      /but is a string with white space at its start or end$/,
    )
    expect(() => checkArgument('call', 'nodeId', 'worker-1', NODE_ID)).toThrow(
      /a-z, as createId returns it, but is a string$/,
    )
    expect(() => checkArgument('call', 'id', '', SPIFFE_ID)).toThrow(/accepts it, but is an empty string$/)
  })
})

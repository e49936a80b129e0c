// The rules of `readOptions` that the pure calls and the block share.

import { having, isBytes, numberRule, type Rule } from '@leastwise/base'

export const REGISTRY: Rule = having('tokens', 'a state, such as tokenRegistry.initial')

/** The registry refuses a number outside its range, with a coded error. */
export const ANY_NUMBER: Rule = numberRule('a number', () => true)

export const TRUST_BUNDLE: Rule = {
  expected: 'the roots in PEM, as in { ...systemPorts, trustBundle: root.pem }',
  test: (bundle) => typeof bundle === 'string' || isBytes(bundle),
}

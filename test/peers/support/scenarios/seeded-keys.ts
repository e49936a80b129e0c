// Lets a scenario take its Ed25519 keys from its seed. The packages keep a reference to `generateKeyPairSync` when they
// load, so a test must import this file before them.

import crypto, { createPrivateKey, createPublicKey } from 'node:crypto'
import { syncBuiltinESMExports } from 'node:module'
import type { Dice } from '../../../support/dice.ts'

const ED25519_PKCS8_PREFIX = Buffer.from('302e020100300506032b657004220420', 'hex')

const generateRandomPair = crypto.generateKeyPairSync as (type: string, options: unknown) => object
let keyDice: Dice | undefined

function generatePair(type: string, options: unknown): object {
  if (keyDice === undefined || type !== 'ed25519') return generateRandomPair(type, options)
  const key = Buffer.concat([ED25519_PKCS8_PREFIX, keyDice.bytes(32)])
  const privateKey = createPrivateKey({ key, format: 'der', type: 'pkcs8' })
  return { privateKey, publicKey: createPublicKey(privateKey).export({ format: 'jwk' }) }
}

Object.assign(crypto, { generateKeyPairSync: generatePair })
syncBuiltinESMExports()

export function seedKeys(dice: Dice): Disposable {
  keyDice = dice
  return {
    [Symbol.dispose]: () => {
      keyDice = undefined
    },
  }
}

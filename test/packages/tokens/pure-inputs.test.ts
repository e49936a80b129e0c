import { generateUnlockKey } from '@leastwise/base/node/unlock-key.ts'
import { createNodeKey } from '@leastwise/identity/node/signer.ts'
import { systemPorts } from '@leastwise/identity/node/system-ports.ts'
import { createCsr, selfSignedRoot } from 'leastwise/identity'
import {
  formatUnlockKey,
  mintJoinToken,
  parseJoinToken,
  parseUnlockKey,
  redeemJoinToken,
  tokenRegistry,
  verifyTrustBundle,
} from 'leastwise/tokens'
import { expect, it } from 'vitest'
import { MESSY_FILES } from '../../support/messy-files.ts'

const { initial, evolve } = tokenRegistry
const { pem } = await selfSignedRoot(createNodeKey(), systemPorts)
const cluster = { ...systemPorts, trustBundle: pem }
const options = { ...cluster, csr: await createCsr(createNodeKey()) }
const { token, events, expiresAt } = mintJoinToken(initial, { role: 'worker' }, cluster)
const registry = events.reduce(evolve, initial)
const unlockKey = generateUnlockKey()

it.each(MESSY_FILES)('a join token, its trust bundle and an unlock key work as %s', (name, mess) => {
  const parsed = parseJoinToken(mess(`${token}\n`))
  expect(parsed.token).toBe(token)
  const verify = (): string => Buffer.from(verifyTrustBundle(parsed, mess(pem), systemPorts.digest)).toString()
  // Beside roots that nobody trusts yet, bytes outside ASCII could be a further root in DER.
  if (name.includes('Latin-1')) expect(verify).toThrow('give only the certificates')
  else expect(verify()).toBe(pem)
  expect(redeemJoinToken(registry, mess(`${token}\n`), { ...options, trustBundle: mess(pem) }).role).toBe('worker')
  expect(formatUnlockKey(parseUnlockKey(mess(`${unlockKey}\n`)))).toBe(unlockKey)
})

it('a file with two different credentials, or with a damaged one, is refused', () => {
  const other = mintJoinToken(initial, { role: 'manager' }, cluster).token
  for (const text of [`${token}\n${other}`, `${token}0\n`, ''])
    expect(() => parseJoinToken(text)).toThrowCode('TOKEN_MALFORMED')
  expect(() => parseUnlockKey(`${unlockKey}\n${generateUnlockKey()}`)).toThrowCode('UNLOCK_KEY_MALFORMED')
})

it('verifyTrustBundle names parseJoinToken for the text of a token', () => {
  expect(() => verifyTrustBundle(token as never, pem, systemPorts.digest)).toThrow('parseJoinToken')
})

it('a token from SQL columns has no zone for null, and expires at its time in ISO text', () => {
  const columns = { zone: null, expiresAt: new Date(expiresAt!).toISOString() }
  const stored = evolve(initial, { ...events[0], ...columns } as never)
  expect(redeemJoinToken(stored, token, options)).not.toHaveProperty('zone')
  expect(() => redeemJoinToken(stored, token, { ...options, now: () => expiresAt! })).toThrowCode('TOKEN_EXPIRED')
})

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { rootCertificates } from 'node:tls'
import { createManualClock, openJoinTokens } from 'leastwise/tokens/node'
import { expect, it } from 'vitest'
import { tempDir } from '../../../support/temp-dir.ts'

const readSample = (path: string): Buffer => readFileSync(new URL(`../../../vectors/identity/${path}`, import.meta.url))

it('a stored token without the hash of its roots works once an outdated trust bundle is corrected', async () => {
  const { now, token, trustBundle, unlockKey } = JSON.parse(readSample('blocks-1.json').toString()) as Record<
    'token' | 'trustBundle' | 'unlockKey',
    string
  > & { now: number }
  const directory = tempDir()
  writeFileSync(join(directory, 'tokens.state'), readSample('blocks-1/tokens.state'), { mode: 0o600 })
  let roots = rootCertificates[0]!
  await using tokens = await openJoinTokens({
    directory,
    unlockKey,
    clock: createManualClock({ now }),
    trustBundle: () => roots,
  })
  await expect(tokens.redeem(token)).rejects.toThrowCode('CA_DIGEST_MISMATCH')
  roots = trustBundle
  expect(await tokens.redeem(token)).toMatchObject({ role: 'worker' })
})

it('a token with the hash of its roots is refused for other roots, even if its text names them', async () => {
  let roots = rootCertificates[0]!
  await using tokens = await openJoinTokens({ directory: tempDir(), trustBundle: () => roots })
  const { token: oldToken } = await tokens.create({ role: 'worker' })
  roots = rootCertificates[1]!
  const { token: newToken } = await tokens.create({ role: 'worker' })

  // The secret is the last part of a token, and the digest of the roots stands before it.
  const rewritten = [...newToken.split('-').slice(0, -1), oldToken.split('-').at(-1)].join('-')
  await expect(tokens.redeem(rewritten)).rejects.toThrowCode('TOKEN_REVOKED')
  expect(tokens.list().map(({ state }) => state)).toEqual(['revoked', 'live'])
})

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { generateUnlockKey, type JoinTokensOptions, openJoinTokens, systemDigest } from 'leastwise/tokens/node'
import { parseJoinToken, parseUnlockKey, verifyTrustBundle } from 'leastwise/tokens/parts'
import { describe, expect, it, onTestFinished } from 'vitest'
import { manualClock } from '../../../support/manual-clock.ts'
import { tempDir } from '../../../support/temp-dir.ts'
import { testCluster } from '../../../support/test-authority.ts'

const wrong = (value: unknown): never => value as never
const HOUR_MS = 3_600_000
const trustBundle = (await testCluster()).root.pem

async function open(options: Partial<JoinTokensOptions> = {}) {
  const tokens = await openJoinTokens({ directory: tempDir(), trustBundle, ...options })
  onTestFinished(tokens.close)
  return tokens
}

describe('openJoinTokens', () => {
  it('lists a token of a former root as revoked, also after a snapshot and a restart', async () => {
    const [directory, unlockKey, next] = [tempDir(), generateUnlockKey(), (await testCluster()).root.pem]
    let current = trustBundle
    const tokens = await open({ directory, trustBundle: wrong(() => current) })
    const { token } = await tokens.create({ role: 'worker' })
    current = next
    await tokens.create({ role: 'worker' })
    await expect(tokens.redeem(token)).rejects.toThrowCode('CA_DIGEST_MISMATCH')
    expect(tokens.list().map(({ state }) => state)).toEqual(['revoked', 'live'])
    await tokens.lock({ unlockKey })
    await tokens.close()
    const again = await open({ directory, unlockKey, trustBundle: next })
    expect(again.list().map(({ state }) => state)).toEqual(['revoked', 'live'])
  })

  it('forgets the joins of a pruned token at a snapshot, and still repeats those of a valid one', async () => {
    const [directory, clock] = [tempDir(), manualClock()]
    const tokens = await open({ directory, clock })
    const sizeOfSnapshot = async (): Promise<number> => {
      await tokens.lock({ unlockKey: generateUnlockKey() })
      return readFileSync(join(directory, 'tokens.state')).length
    }
    const short = await tokens.create({ role: 'worker', uses: 50 })
    await Promise.all(Array.from({ length: 50 }, async () => await tokens.redeem(short.token)))
    const { token } = await tokens.create({ role: 'worker', lifetimeMs: 1000 * HOUR_MS, uses: 2 })
    const grant = await tokens.redeem(token, { csr: 'a request' })
    const before = await sizeOfSnapshot()
    await clock.advance(900 * HOUR_MS)
    await tokens.create({ role: 'worker' })
    expect(await sizeOfSnapshot()).toBeLessThan(before / 2)
    expect(await tokens.redeem(token, { csr: 'a request' })).toEqual(grant)
  })

  it('reads the trust bundles of the tokens in the stored sample', async () => {
    const sample = readFileSync(join(import.meta.dirname, '../../../vectors/tokens/bundle-hashes.json'), 'utf8')
    const { state, ...options } = JSON.parse(sample) as Record<'state' | 'trustBundle' | 'unlockKey', string>
    const statesFor = async (roots: string) => {
      const directory = tempDir()
      writeFileSync(join(directory, 'tokens.state'), state, { mode: 0o600 })
      return (await open({ ...options, directory, trustBundle: roots })).list().map((token) => token.state)
    }
    expect(await statesFor(options.trustBundle)).toEqual(['live', 'live'])
    expect(await statesFor(trustBundle)).toEqual(['revoked', 'revoked'])
  })

  it('refuses a token of several megabytes by its size', async () => {
    await expect((await open()).redeem(new Uint8Array(2 ** 21))).rejects.toThrow('more than 1048576 bytes')
  })

  it('does not consume a use for an empty certificate request', async () => {
    const tokens = await open()
    const { token } = await tokens.create({ role: 'worker' })
    for (const csr of ['', new Uint8Array(0)])
      await expect(tokens.redeem(token, { csr })).rejects.toThrow(/csr must be .* certificate request/)
    expect(tokens.list()).toMatchObject([{ state: 'live', uses: 0 }])
  })

  it('gives only one grant for a single-use token, even to concurrent calls of redeem', async () => {
    const tokens = await open()
    const { id, token } = await tokens.create({ role: 'worker' })
    const results = await Promise.allSettled(Array.from({ length: 20 }, async () => await tokens.redeem(token)))
    expect(results.filter(({ status }) => status === 'fulfilled')).toMatchObject([
      { value: { tokenId: id, role: 'worker', nodeId: expect.stringMatching(/^[0-9a-z]{25}$/) as string } },
    ])
    await expect(tokens.redeem(token)).rejects.toThrowCode('TOKEN_EXHAUSTED')
    expect(tokens.list()).toMatchObject([{ id, uses: 1, maxUses: 1, state: 'exhausted' }])
  })

  it('repeats a grant for the same request after a restart, and for no other request', async () => {
    const directory = tempDir()
    const first = await open({ directory })
    const { token } = await first.create({ role: 'manager' })
    const grant = await first.redeem(token, { csr: 'first request' })
    await first.close()
    const again = await open({ directory })
    expect(await again.redeem(token, { csr: 'first request' })).toEqual(grant)
    await expect(again.redeem(token, { csr: 'second request' })).rejects.toThrowCode('TOKEN_EXHAUSTED')
    await expect(again.redeem(token)).rejects.toThrowCode('TOKEN_EXHAUSTED')
  })

  it('invalidates a token after an hour, on revocation, or on a rotation for its role', async () => {
    const clock = manualClock()
    const tokens = await open({ clock })
    const many = { role: 'worker', uses: Infinity } as const
    const [hourly, revoked] = [await tokens.create(many), await tokens.create(many)]
    const old = await tokens.create({ ...many, lifetimeMs: Infinity })
    const manager = await tokens.create({ role: 'manager', lifetimeMs: Infinity })
    expect([hourly.expiresAt, old.expiresAt, old.maxUses]).toEqual([clock.now() + HOUR_MS, null, null])
    await tokens.revoke(revoked.id)
    await expect(tokens.redeem(revoked.token)).rejects.toThrowCode('TOKEN_REVOKED')
    await clock.advance(HOUR_MS)
    await expect(tokens.redeem(hourly.token)).rejects.toThrowCode('TOKEN_EXPIRED')

    const next = await tokens.rotate({ ...many, overlapMs: 1000 })
    await tokens.redeem(old.token)
    await clock.advance(1000)
    await expect(tokens.redeem(old.token)).rejects.toThrowCode('TOKEN_EXPIRED')
    const last = await tokens.rotate(many)
    await expect(tokens.redeem(next.token)).rejects.toThrowCode('TOKEN_REVOKED')
    expect((await tokens.redeem(manager.token)).role).toBe('manager')
    // The expired token was pruned. The revoked one stays for a week.
    expect(tokens.list().map(({ id }) => id)).toEqual([revoked.id, old.id, manager.id, next.id, last.id])
  })

  it('neither stores nor lists the secret of a token', async () => {
    const directory = tempDir()
    const tokens = await open({ directory })
    const { token } = await tokens.create({ role: 'worker' })
    expect(readFileSync(join(directory, 'tokens.state'), 'utf8') + JSON.stringify(tokens.list())).not.toContain(
      token.slice(-25),
    )
  })

  it.each(['\\n', '\\r\\n'])('reads a bundle whose line breaks are written as %s', async (lineBreak) => {
    const tokens = await open({ trustBundle: trustBundle.replaceAll('\n', lineBreak) })
    const { token } = await tokens.create({ role: 'worker' })
    const verified = verifyTrustBundle(parseJoinToken(token), Buffer.from(trustBundle), systemDigest)
    expect(Buffer.from(verified).toString()).toBe(trustBundle)
  })

  it('reads a token and a bundle from messy files, and refuses a token of another CA', async () => {
    const messy = Buffer.from(`\ufeffThe root\r\n${trustBundle.replaceAll('\n', '\r\n')}\r\n`)
    const tokens = await open({ trustBundle: messy })
    const { token } = await tokens.create({ role: 'worker' })
    verifyTrustBundle(parseJoinToken(token), Buffer.from(trustBundle), systemDigest)
    await tokens.redeem(Buffer.from(`TOKEN="${token}"\r\n`))

    const other = await open({ trustBundle: (await testCluster()).root.pem })
    await expect(other.redeem(token)).rejects.toThrowCode('CA_DIGEST_MISMATCH')
    await expect((await open()).redeem(token)).rejects.toThrowCode('TOKEN_UNKNOWN')
    await expect(tokens.redeem('')).rejects.toThrowCode('TOKEN_MALFORMED')
  })

  it('refuses wrong arguments, and changes nothing', async () => {
    const tokens = await open()
    const { token } = await tokens.create({ role: 'worker' })
    const before = tokens.list()
    for (const call of [
      async () => await tokens.create(wrong(undefined)),
      async () => await tokens.create({ role: wrong('admin') }),
      async () => await tokens.create(wrong({ role: 'worker', maxUses: 5 })),
      async () => await tokens.create({ role: 'worker', lifetimeMs: wrong('1h') }),
      async () => await tokens.rotate({ role: wrong('workers') }),
      async () => await tokens.redeem(wrong({ token })),
      async () => await tokens.redeem(token, { csr: wrong(undefined) }),
      async () => await tokens.revoke(wrong(undefined)),
      async () => await open({ trustBundle: 'ca.pem' }),
    ])
      await expect(call()).rejects.toThrow(TypeError)
    await expect(tokens.create({ role: 'worker', uses: 0 })).rejects.toThrowCode('USES_OUT_OF_RANGE')
    await expect(tokens.rotate({ role: 'worker', lifetimeMs: NaN })).rejects.toThrowCode('LIFETIME_OUT_OF_RANGE')
    expect(tokens.list()).toEqual(before)
  })
})

it('generateUnlockKey gives a new key at each call', () => {
  const key = generateUnlockKey()
  expect(parseUnlockKey(key).isOpen).toBe(true)
  expect(generateUnlockKey()).not.toBe(key)
})

import { systemVerifier } from 'leastwise/identity/node'
import type { PendingKey } from 'leastwise/identity/node/parts'
import { describe, expect, it } from 'vitest'
import { testCluster } from '../../../../../test/support/test-authority.ts'
import { validateReceivedTrustBundle } from '../../../../packages/swarm/src/client/validate-issued.ts'
import { createPendingKeyStore } from '../../../../packages/swarm/src/node/client/renewal/pending-key-store.ts'
import { credentialsOf } from '../../../support/swarm-server.ts'

const HOUR_MS = 3_600_000
const YEAR_MS = 365 * 24 * HOUR_MS

describe('a trust bundle from a manager', () => {
  it("a node refuses a bundle that contains an invalid root, even if another root in the bundle verifies the node's certificate", async () => {
    const cluster = await testCluster()
    const [fit, expired] = [await testCluster(), await testCluster({ now: Date.now() - 40 * YEAR_MS })]
    const credentials = credentialsOf(await cluster.issue(), cluster)
    const pushed = async (other: string) =>
      await validateReceivedTrustBundle(Buffer.from(cluster.root.pem + other), credentials, {
        now: cluster.now,
        verifier: systemVerifier,
      })
    expect(Buffer.from((await pushed(fit.root.pem)).trustBundle).toString()).toBe(cluster.root.pem + fit.root.pem)
    await expect(pushed(expired.root.pem)).rejects.toThrowCode('TRUST_BUNDLE_UNRELATED')
    // The root was changed without its key.
    const changed = Buffer.from(fit.root.der)
    changed[changed.length - 1]! ^= 1
    const forged = `-----BEGIN CERTIFICATE-----\n${changed.toString('base64').replaceAll(/.{64}/g, '$&\n')}\n-----END CERTIFICATE-----\n`
    await expect(pushed(forged)).rejects.toThrowCode('TRUST_BUNDLE_UNRELATED')
  })
})

describe('the key for a node’s next certificate', () => {
  it('the new key is returned only after it has been saved successfully', async () => {
    const cluster = await testCluster()
    const credentials = credentialsOf(await cluster.issue(), cluster)
    const saves: { readonly key: PendingKey; readonly done: (error?: Error) => void }[] = []
    const next = createPendingKeyStore({
      kept: null,
      own: () => credentials,
      save: async (key) => {
        await new Promise<void>((resolve, reject) => {
          saves.push({
            key,
            done: (error) => {
              if (error === undefined) resolve()
              else reject(error)
            },
          })
        })
      },
    })
    const saved = async (count: number) => {
      await expect.poll(() => saves.length, { interval: 1, timeout: 20_000 }).toBe(count)
    }
    const full = new Error('the disk is full')
    const lost = next.take()
    await saved(1)
    saves[0]?.done(full)
    await expect(lost).rejects.toBe(full)

    let shown: PendingKey | null = null
    const taking = next.take().then((key) => {
      shown = key
    })
    await saved(2)
    for (let turn = 0; turn < 10; turn += 1) await new Promise<void>((resolve) => setImmediate(resolve))
    expect(shown).toBeNull()
    saves[1]?.done()
    await taking
    expect(shown).toBe(saves[1]?.key)
  })
})

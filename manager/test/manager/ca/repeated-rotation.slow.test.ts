import { exportPrivateKey } from 'leastwise/identity/node/parts'
import { describe, expect, it } from 'vitest'
import { basicConstraints } from '../../../../test/packages/identity/support/forge.ts'
import { forgedCa } from '../../../../test/packages/identity/support/forged-ca.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { testStore } from '../../../../test/support/test-store.ts'
import { createOwnCa } from '../../cluster/support/own-ca.ts'
import { replicasIn, secretNames } from '../../support/replicas.ts'
import { rotateRoot } from '../../support/rotate-root.ts'

const EXPOSED = { exposed: true }

describe('an exposed rotation after the last ordinary one that fits', { timeout: 120_000 }, () => {
  it.each([
    ['a root that issues', 2, 'add --exposed', async () => ({})],
    ['intermediates', 1, 'add --exposed', async () => ({ issueFrom: 'intermediate' as const })],
    [
      'a first root with pathlen:1',
      1,
      'path length or name constraints of the current root',
      async () => ({ ownCa: await createOwnCa('root', { has: basicConstraints(true, 1) }) }),
    ],
  ])('replaces the root twice and keeps the worker, with %s', async (_, fitting, refusal, options) => {
    const directory = tempDir()
    const { open, joinWorker } = replicasIn({ options: () => ({ directory }) })
    const manager = await open(await options())
    await joinWorker(manager)
    for (let count = 0; count < fitting; count += 1) await rotateRoot(manager)
    await expect(manager.root.rotate()).rejects.toThrow(refusal)
    const roots = new Set([manager.ca.info().fingerprint])
    for (let count = 0; count < 2; count += 1) {
      await rotateRoot(manager, EXPOSED)
      roots.add(manager.ca.info().fingerprint)
    }
    expect(roots.size).toBe(3)
    expect(manager.root.status()).toMatchObject({ phase: 'finishing', converged: 2 })
    await joinWorker(manager)
  })

  it('prevents a return to the root whose bridge it has ended, also after a restart', async () => {
    const [directory, ownCa] = [tempDir(), await createOwnCa('root')]
    const { open } = replicasIn({ options: () => ({ directory }) })
    const first = await open({ ownCa: structuredClone(ownCa) })
    for (let count = 0; count < 3; count += 1) await rotateRoot(first, EXPOSED)
    await first.close()
    const manager = await open()
    await expect(manager.root.rotate({ ...EXPOSED, ...ownCa })).rejects.toThrow('is a former root of this cluster')
    const { certificate, signer } = await forgedCa(2, { notBefore: Date.now() - 1e8, notAfter: Date.now() + 1e11 })
    await manager.root.rotate({ ...EXPOSED, certificates: certificate.pem, privateKey: exportPrivateKey(signer) })
  })

  it('does not stop a replica that has missed all these rotations, and gets a snapshot', async () => {
    const { store } = testStore()
    const { open, joinWorker } = replicasIn({ options: () => ({ store }) })
    const first = await open()
    let isCutOff = false
    const read: typeof store.read = async (...given) => {
      if (isCutOff) throw new Error('the database cannot be reached')
      return await store.read(...given)
    }
    const second = await open({ store: { ...store, read } })
    isCutOff = true
    for (const options of [{}, {}, EXPOSED]) await rotateRoot(first, options)
    for (const name of ['kept', 'erased']) await first.secrets.create({ name, value: 'heron' })
    await first.secrets.remove('erased')
    isCutOff = false
    await second.sync()
    expect([second.ca.info().fingerprint, secretNames(second)]).toEqual([first.ca.info().fingerprint, ['kept']])
    await joinWorker(second)
  })
})

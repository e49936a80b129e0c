import { createPublicKey } from 'node:crypto'
import { join } from 'node:path'
import { createNodeKey } from 'leastwise/identity/node'
import { createTrust } from 'leastwise/trust'
import { signTags, systemTrust } from 'leastwise/trust/node'
import { expect, it } from 'vitest'
import { describePeer, needs } from '../../../../test/peers/support/needs.ts'
import { useNotary } from '../../../../test/peers/support/notary.ts'
import { tempDir } from '../../../../test/support/temp-dir.ts'
import { openSignedWork, wireTask } from '../../cluster/support/signed-work-support.ts'

describePeer('Docker Notary', needs('notary', 'notary-server', 'docker-registry', 'setpriv'), () => {
  const { newCollection, sourceOf, push, sign, delegate, rootKeyOf, url } = useNotary()

  it('lets a worker start the signed digest, and a newer signature of the tag revokes that task', async () => {
    const name = newCollection()
    const [older, newer] = [await push(name, 'latest', 'older'), await push(name, 'latest', 'newer')]
    await push(name, 'latest', 'unsigned')
    sign(name, 'latest', older)
    const source = sourceOf(name)
    const parts = systemTrust({ file: join(tempDir(), 'seen'), source, dialect: 'notary' })
    const trust = await createTrust((await source.fetch('root.json', 100_000))!, parts)
    const [rootPem, notary] = [await rootKeyOf(name), url()]

    const worker = await openSignedWork()
    await worker.publisher.setPolicy({ rules: [{ names: [name], signers: [rootPem], notary }] })
    const admitted = await worker.admission(wireTask({ image: name }))
    expect(admitted.image).toBe(`${name}@sha256:${older.sha256}`)
    await admitted.checkRenewal()

    const signer = createNodeKey()
    const spki = { key: Buffer.from(signer.publicKey), format: 'der', type: 'spki' } as const
    delegate(name, 'targets/releases', createPublicKey(spki).export({ format: 'pem', type: 'spki' }))
    await signTags({ latest: newer }, { trust, signer, url: `${notary}/v2/${name}/_trust/tuf` })
    await expect(admitted.checkRenewal()).rejects.toThrowCode('TASK_UNTRUSTED')
  })
})

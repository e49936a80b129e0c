import { chmodSync, copyFileSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseCertificateChain } from '@leastwise/identity/certificate/chain.ts'
import { addKeyLink, hasKeyLink } from '@leastwise/membership/recovery/key-links.ts'
import { createNodeKey, openKeyFile, systemVerifier } from 'leastwise/identity/node/parts'
import { describe, expect, it } from 'vitest'
import { isLinked } from '../../../../blocks/membership/src/recovery/key-links.ts'
import { clearWrapper } from '../../../../blocks/mtls/src/key-file/key-file.ts'
import { parseNodeSubject } from '../../../../packages/identity/src/certificate/names/node-identity.ts'
import { tempDir } from '../../../support/temp-dir.ts'

const SAMPLE = join(import.meta.dirname, '../../../vectors/identity/key-with-links')

async function loadSample() {
  const copy = join(tempDir(), 'node.key')
  copyFileSync(join(SAMPLE, 'node.key'), copy)
  chmodSync(copy, 0o600)
  const file = await openKeyFile(copy)
  const { certificateChain, companion } = (await file.load(clearWrapper))!
  const from = parseCertificateChain(readFileSync(join(SAMPLE, 'first-certificate.pem'), 'utf8'))[0]!
  const to = parseCertificateChain(certificateChain!)[0]!
  const { clusterId, nodeId } = parseNodeSubject(to.subject)
  return { links: companion['links']!, path: { clusterId, nodeId, from, to } }
}

describe('the key links of a node', () => {
  it('lead from the first key to the last one in a key file of release 0.6', async () => {
    const { links, path } = await loadSample()
    expect(await isLinked(links, path, systemVerifier)).toBe(true)
  })

  it('lead nowhere for another node or cluster, backwards, cut off, or with a changed byte', async () => {
    const { links, path } = await loadSample()
    for (const change of [{ nodeId: path.clusterId }, { clusterId: path.nodeId }, { from: path.to, to: path.from }])
      expect(await isLinked(links, { ...path, ...change }, systemVerifier)).toBe(false)
    for (let at = 0; at < links.length; at += 1)
      for (const wrong of [links.subarray(0, at), links.map((byte, index) => (index === at ? byte ^ 1 : byte))])
        expect(await isLinked(wrong, path, systemVerifier), `at ${at}`).toBe(false)
  })

  it('keep the last 16 keys, and begin anew after damage', async () => {
    const keys = Array.from({ length: 18 }, () => createNodeKey())
    let links = Uint8Array.of(9, 9, 9)
    for (const [at, former] of keys.slice(0, -1).entries())
      links = await addKeyLink(links, { clusterId: 'c', nodeId: 'n', former, nextKey: keys[at + 1]!.publicKey })
    expect(keys.map(({ publicKey }) => hasKeyLink(links, publicKey))).toEqual(keys.map((_, at) => at > 0 && at < 17))
  })
})

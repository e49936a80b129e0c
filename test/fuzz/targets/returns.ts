// The request of an expired node of the blocks, with its key links.
import { ok } from 'node:assert'
import { createReturnRequest, returnClaimOf } from '../../../packages/identity/src/blocks/return-request.ts'
import { systemVerifier } from '../../../packages/identity/src/node/keys/signer.ts'
import { addKeyLink, isLinked } from '../../../packages/identity/src/recovery/key-links.ts'
import { CLUSTER_ID, fixedSigner, NOW } from '../pki.ts'
import { anyFormat, isSame, type Targets } from '../target.ts'

export const returnTargets: Targets = {
  'return-request': async () => {
    const [from, between, to] = [fixedSigner(1), fixedSigner(2), fixedSigner(3)]
    const owner = { clusterId: CLUSTER_ID, nodeId: 'a'.repeat(25) }
    const first = await addKeyLink(new Uint8Array(), { ...owner, former: from, nextKey: between.publicKey })
    const keyLinks = await addKeyLink(first, { ...owner, former: between, nextKey: to.publicKey })
    const request = await createReturnRequest(to, { ...owner, at: NOW, keyLinks })
    return {
      files: /blocks\/(return-request|request-subject)|recovery\/key-links/,
      inputs: 3000,
      ...anyFormat(
        {
          // The sender signs the request itself, so it can choose each byte.
          seeds: [request.tbs],
          run: async (input) => {
            const claim = returnClaimOf({ ...request, tbs: new Uint8Array(input) })
            if (claim === null) return false
            const again = returnClaimOf(await createReturnRequest(to, claim))
            ok(again?.nodeId === claim.nodeId && again.at === claim.at, 'a claim has two forms')
            ok(isSame(again.keyLinks, claim.keyLinks), 'the links of a claim have two forms')
            return true
          },
        },
        {
          seeds: [keyLinks],
          run: async (input) => {
            const leads = await isLinked(input, { ...owner, from, to }, systemVerifier)
            ok(!leads || input.includes(Buffer.from(keyLinks)), 'changed links lead to the key')
            return leads
          },
        },
      ),
    }
  },
}

import { pure } from '../support/catalogue.ts'
import {
  clusterId,
  delegated,
  digest,
  now,
  otherRoot,
  root,
  spiffeId,
  trust,
  trustDomain,
  verifier,
} from '../support/cluster.ts'
import { applyAll, crossSigned, lateVerifier, STATES } from '../support/pure-fixtures.ts'

const { chain, peer } = delegated

pure('verifying', async ({ identity, together, runsAs, fails }) => {
  await together(async (user) => {
    const isRevokedIssuer = () => {
      runsAs(user)
      return false
    }
    await identity.verifyPeer(chain, { ...trust, digest, trustDomain, isRevokedIssuer, verifier: lateVerifier })
  })
  identity.verifyPeerSync(chain, trust)
  const rules = { roots: [root], now, verifier, purposes: [identity.CLIENT_AUTH] }
  await identity.verifyPath(chain, rules)
  identity.verifyPathSync(chain, rules)
  await identity.verifyTrustBundleRoots(identity.parseTrustBundle(root.pem + otherRoot.pem), trust)
  await fails(async () => await identity.verifyTrustBundleRoots({ roots: [root, crossSigned] } as never, trust))
  identity.allOf(identity.allowRoles('worker'), identity.inCluster(clusterId))(peer)
  identity.managerOfIntermediate(chain[1]!)
})

pure(
  'SPIFFE',
  async ({ identity }) => {
    const federation = identity.federationOf(trustDomain)
    const other = identity.parseTrustDomain('other.test')
    const document = Buffer.from(identity.formatSpiffeBundle({ sequence: 1n, refreshHintMs: null, roots: [otherRoot] }))
    identity.parseSpiffeBundle(document)
    const state = applyAll(federation, federation.initial, { type: 'federate', trustDomain: other, document, now })
    const domains = identity.federatedRoots({ trustDomain, roots: [root] }, state)
    for (const domain of [trustDomain, other, other]) domains.rootsOf(domain)
    const svid = await identity.verifySvid(chain, { domains, now, verifier, digest })
    identity.verifySvidSync(chain, { domains, now, verifier })
    identity.inTrustDomain(identity.trustDomainOf(identity.spiffeIdOf(trustDomain)))(svid)
    identity.allowSpiffeIds(identity.parseSpiffeId(spiffeId))(svid)
    identity.underSpiffePath(spiffeId)(svid)
    identity.spiffePathOf(spiffeId)
  },
  { reused: { ...STATES, 'federatedRoots 0': 'compared' } },
)

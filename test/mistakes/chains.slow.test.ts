import * as identity from 'leastwise/identity/parts'
import { issueOperatorCertificate } from '../../blocks/membership/src/operator/issue-operator.ts'
import {
  CHECKS,
  ca,
  clusterId,
  delegated,
  domains,
  forge,
  newId,
  now,
  otherClusterId,
  otherRoot,
  ports,
  root,
  spiffeId,
  trust,
  trustDomain,
  verifier,
  worker,
} from './support/cluster.ts'
import { callWith, decision } from './support/decision.ts'
import { pass, refuse, returnedRefusals } from './support/mistakes.ts'
import { PACKAGES } from './support/packages.ts'

const CLIENT_AUTH = '1.3.6.1.5.5.7.3.2'
const pathTrust = { roots: [root], now, verifier, purposes: [CLIENT_AUTH] }
const svidTrust = { domains, now, verifier }
const operatorGrant = { clusterId, operatorId: newId() }
const operator = await issueOperatorCertificate(ca, worker.csr, operatorGrant, ports)

for (const [call, options, leaf] of [
  ['verifyPeer', trust, worker.leaf],
  ['verifyPeerSync', trust, worker.leaf],
  ['verifyPath', pathTrust, worker.leaf],
  ['verifyPathSync', pathTrust, worker.leaf],
  ['verifySvid', svidTrust, worker.leaf],
  ['verifySvidSync', svidTrust, worker.leaf],
  ['verifyOperator', trust, operator],
] as const) {
  const good = { chain: [leaf], ...options }
  const run = ({ chain, ...rest }: { chain: unknown }) => callWith(PACKAGES.identity[call], chain, rest)

  decision(`${call} refuses a forged certificate`, {
    bad: { ...good, chain: [forge(leaf)] },
    good,
    run,
    foreign: CHECKS,
  })
  decision(`${call} refuses an expired certificate`, { bad: { ...good, now: leaf.notAfter + 1 }, good, run })
  if ('roots' in options) decision(`${call} refuses another root`, { bad: { ...good, roots: [otherRoot] }, good, run })
  if ('clusterId' in options)
    decision(`${call} refuses another cluster`, { bad: { ...good, clusterId: otherClusterId }, good, run })
  if (leaf === operator) continue

  decision(`${call} refuses a revoked issuer`, {
    bad: { isRevokedIssuer: () => true },
    good: { isRevokedIssuer: () => false },
    run: (given) => run({ ...options, ...given, chain: delegated.chain }),
    more: { 'isRevokedIssuer: returns a row': { isRevokedIssuer: () => ({ serial: '01' }) } },
    accepts: { 'isRevokedIssuer: omitted': 'optional' },
  })
}

decision('verifyPeer refuses another trust domain', {
  bad: { trustDomain: identity.parseTrustDomain('other.test') },
  good: { trustDomain },
  run: async (given) => await identity.verifyPeer(worker.chain, { ...trust, ...given }),
  accepts: { 'trustDomain: omitted, undefined': 'optional' },
})

decision('verifyPath refuses too many intermediates', {
  bad: { maxIntermediates: 0 },
  good: { maxIntermediates: 1 },
  run: async (given) => await identity.verifyPath(delegated.chain, { ...pathTrust, ...given }),
  accepts: { 'maxIntermediates: omitted': 'optional' },
})

const withoutZone = await identity.issueCertificate(ca, worker.csr, { ...worker.grant, zone: undefined }, ports)

decision('verifyPath refuses a certificate without the wanted name', {
  bad: { names: [{ kind: 'dns' as const, value: 'swarm-manager' }] },
  good: { names: [{ kind: 'dns', value: 'swarm-worker' }] },
  run: async (given) => await identity.verifyPath([withoutZone], { ...pathTrust, ...given }),
  accepts: { 'names: omitted, empty': 'optional' },
})

for (const [what, change] of [
  ['a forged', { pem: forge(root).pem }],
  ['an expired', { now: root.notAfter + 1 }],
] as const)
  decision(`verifyTrustBundleRoots refuses ${what} root`, {
    bad: { pem: root.pem, now, verifier, ...change },
    good: { pem: root.pem, now },
    run: async ({ pem, ...options }) => await identity.verifyTrustBundleRoots(identity.parseTrustBundle(pem), options),
  })

for (const [call, wanted, fitting] of [
  ['allowRoles', 'manager', 'worker'],
  ['inCluster', otherClusterId, clusterId],
  ['inTrustDomain', 'my-shop.test', trustDomain],
  ['allowSpiffeIds', `${spiffeId}-pay`, spiffeId],
  ['underSpiffePath', spiffeId.slice(0, -1), spiffeId],
] as const)
  decision(`${call} refuses another peer`, {
    bad: { wanted, peer: worker.peer },
    good: { wanted: fitting },
    run: (given) => (callWith(PACKAGES.identity[call], given.wanted) as identity.Authorizer)(given.peer),
  })

decision('allOf refuses a peer that one authorizer refuses', {
  bad: { authorize: refuse },
  good: { authorize: pass },
  run: ({ authorize }) => identity.allOf(pass, authorize)(worker.peer),
  more: returnedRefusals('authorize'),
})

import * as identity from 'leastwise/identity/parts'
import { issueOperatorCertificate } from '../../blocks/membership/src/operator/issue-operator.ts'
import { createRecoveryChallenges } from '../../blocks/membership/src/recovery/recovery-challenge.ts'
import { signRecovery, verifyRecovery } from '../../blocks/membership/src/recovery/recovery-statement.ts'
import {
  ca,
  clusterId,
  createIntermediate,
  createMember,
  digest,
  forgedCsr,
  HOUR_MS,
  manager,
  newId,
  now,
  ports,
  root,
  rootKey,
  spiffeId,
  verifier,
  worker,
} from './support/cluster.ts'
import { decision } from './support/decision.ts'

type Issue = (csr: identity.Csr, terms: { lifetimeMs: number }, options: typeof ports) => Promise<identity.Certificate>

const { lifetimeMs, ...subject } = worker.grant
const ISSUERS: Record<string, Issue> = {
  issueCertificate: async (csr, terms, options) =>
    await identity.issueCertificate(ca, csr, { ...subject, ...terms }, options),
  issueHostCertificate: async (csr, terms, options) =>
    await identity.issueHostCertificate(ca, csr, { hosts: ['api.test'], ...terms }, options),
  issueSvid: async (csr, terms, options) =>
    await identity.issueSvid(ca, csr, { spiffeId, commonName: 'web', ...terms }, options),
  issueIntermediate: async (csr, terms, options) =>
    await identity.issueIntermediate(ca, csr, { manager: manager.leaf, ...terms }, options),
  issueOperatorCertificate: async (csr, terms, options) =>
    await issueOperatorCertificate(ca, csr, { clusterId, operatorId: newId(), ...terms }, options),
}

for (const [call, issue] of Object.entries(ISSUERS)) {
  decision(`${call} refuses a forged CSR`, {
    bad: { csr: forgedCsr, ...ports },
    good: { csr: worker.csr },
    run: async ({ csr, ...options }) => await issue(csr, { lifetimeMs }, options),
    more: { 'csr: PEM': { csr: forgedCsr.pem } },
  })

  decision(`${call} issues no certificate that outlives its grant`, {
    bad: { lifetimeMs, now },
    good: { lifetimeMs: 2 * lifetimeMs },
    run: async ({ now: at, ...terms }) =>
      (await issue(worker.csr, terms, { ...ports, now: at })).notAfter > now + lifetimeMs,
    accepts: ['issueIntermediate', 'issueOperatorCertificate'].includes(call)
      ? { 'lifetimeMs: omitted, undefined': 'optional' }
      : {},
  })
}

decision('verifyCsr refuses a forged CSR', {
  bad: { csr: forgedCsr, verifier },
  good: { csr: worker.csr },
  run: async (given) => await identity.verifyCsr(given.csr, given.verifier),
  more: { 'verifier: all ports': { verifier: ports } },
})

decision('an intermediate vouches for no node of another zone', {
  bad: { zones: [identity.parseZone('web-pay')] },
  good: { zones: ['web'] },
  reused: 'prepares',
  run: async (limits) => await createMember('worker', await createIntermediate(limits)),
  accepts: { 'zones: omitted': 'optional' },
})

decision('an intermediate vouches for no manager', {
  bad: { isAllowed: false },
  good: { isAllowed: true },
  run: async ({ isAllowed }) =>
    await createMember('manager', await createIntermediate({ [identity.allowManagerIssuing]: isAllowed as true })),
})

decision('openAuthority refuses the key of another certificate', {
  bad: { signer: worker.key, ...ports },
  good: { signer: rootKey },
  run: async ({ signer, ...options }) => await identity.openAuthority({ certificate: root, signer }, options),
})

const challenges = createRecoveryChallenges(ports)
const statement = { clusterId, nodeId: newId(), serial: '01', challenge: challenges.create(now), csr: worker.csr }
const signature = await signRecovery(statement, { signer: worker.key, digest })

decision('the challenge of a recovery expires', {
  bad: { now: now + HOUR_MS },
  good: { now },
  run: (given) => challenges.check(statement.challenge, given.now),
})

decision('verifyRecovery refuses the signature of another key', {
  bad: { key: manager.leaf, verifier, digest },
  good: { key: worker.leaf },
  run: async (options) => await verifyRecovery(statement, signature, options),
})

import { createNodeKey, type LocalSigner, systemDigest, systemRandom, systemVerifier } from 'leastwise/identity/node'
import {
  type Authority,
  allowManagerIssuing,
  allowShortLifetime,
  type Certificate,
  createCsr,
  type Grant,
  type IntermediateGrant,
  type IssueOptions,
  issueCertificate,
  issueIntermediate,
  openAuthority,
  parseCertificate,
} from 'leastwise/identity/parts'
import { encodeElement, encodeText } from '../../../../packages/identity/src/der/writer.ts'
import {
  authorityKeyId,
  CN,
  type ForgedExtension,
  type Forgery,
  forge,
  forgeName,
  LEAF,
  O,
  OU,
  subjectKeyId,
} from '../../../packages/identity/support/forge.ts'
import { altNames } from '../../../packages/identity/support/forged-names.ts'
import { type TestCluster, type TestNode, testCluster, testNodeId } from '../../../support/test-authority.ts'

export const HOUR = 3_600_000
export const DAY = 24 * HOUR

/** A cluster whose root has made an intermediate for one of its managers. */
export interface IssuingManager {
  readonly cluster: TestCluster
  readonly manager: TestNode
  readonly signer: LocalSigner
  readonly intermediate: Certificate
  /** Issues from the intermediate. */
  readonly authority: Authority
  readonly issue: (changes?: Partial<Grant>) => Promise<Certificate>
  /** Signs any content with the intermediate's key, without the checks of `issue`. */
  readonly forge: (changes?: Partial<Forgery>) => Promise<Certificate>
}

export interface IssuingManagerOptions {
  readonly cluster?: TestCluster
  readonly grant?: Partial<Omit<IntermediateGrant, 'manager'>>
  readonly managerNumber?: number
}

export const deps = (now: number): IssueOptions => ({
  random: systemRandom,
  now,
  verifier: systemVerifier,
  digest: systemDigest,
})

export async function issuingManager(options: IssuingManagerOptions = {}): Promise<IssuingManager> {
  const cluster = options.cluster ?? (await testCluster())
  const { now, clusterId } = cluster
  const manager = await cluster.issue({ role: 'manager', nodeId: testNodeId(options.managerNumber ?? 900) })
  const signer = createNodeKey()
  const grant = { manager: manager.certificate, ...options.grant }
  const intermediate = await issueIntermediate(cluster.authority, await createCsr(signer), grant, deps(now))
  const authority = await openAuthority(
    { certificate: intermediate, signer, intermediates: [intermediate] },
    { verifier: systemVerifier },
  )
  return {
    cluster,
    manager,
    signer,
    intermediate,
    authority,
    issue: async (changes = {}) =>
      await issueCertificate(
        authority,
        await createCsr(createNodeKey()),
        { nodeId: testNodeId(1), role: 'worker', clusterId, lifetimeMs: DAY, [allowShortLifetime]: true, ...changes },
        deps(now),
      ),
    forge: async (changes = {}) =>
      parseCertificate(
        await forge({
          issuer: intermediate.subject.der,
          subject: subjectOf(clusterId, 'swarm-worker', testNodeId(1)),
          publicKey: createNodeKey().publicKey,
          signer,
          notBefore: now - HOUR,
          notAfter: now + DAY,
          extensions: leafNamed(intermediate, ['swarm-worker', `${testNodeId(1)}.${clusterId}`]),
          ...changes,
        }),
      ),
  }
}

export const withManagers: Partial<IntermediateGrant> = { [allowManagerIssuing]: true }

export const subjectOf = (cluster: string, role: string, node: string): Uint8Array =>
  forgeName([O, cluster], [OU, role], [CN, node])

export const uri = (text: string): Uint8Array => encodeText(0x86, text)
export const email = (text: string): Uint8Array => encodeText(0x81, text)
export const ip = (...bytes: readonly number[]): Uint8Array => encodeElement(0x87, Uint8Array.from(bytes))

/** The extensions of a leaf with these names, under an issuer. */
export const leafNamed = (issuer: Certificate, names: readonly (string | Uint8Array)[]): readonly ForgedExtension[] => [
  ...LEAF,
  subjectKeyId(new Uint8Array(20).fill(7)),
  authorityKeyId(issuer.subjectKeyId ?? new Uint8Array(1)),
  altNames(...names),
]

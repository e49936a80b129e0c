import { authorityEvents } from '@leastwise/membership/rotation/authority-state.ts'
import { openSigner, systemRandom, systemVerifier } from 'leastwise/identity/node'
import {
  type AuthorityCommand,
  type AuthorityEvent,
  type AuthorityState,
  type Certificate,
  clusterAuthority,
  crossSignRoot,
  DEFAULT_LIFETIME_MS,
  type FoundedAuthority,
  parseCertificate,
  type RotationMember,
  type RotationPolicy,
} from 'leastwise/identity/parts'
import { createRoot } from 'leastwise/identity/x509'
import { DEFAULT_ROTATION_POLICY } from '../../../../blocks/membership/src/rotation/policy.ts'
import { CA, forge, subjectKeyId, twinOf } from '../../../packages/identity/support/forge.ts'
import { type TestCluster, testClusterId } from '../../../support/test-authority.ts'

export const HOUR_MS = 3_600_000
export const DAY_MS = 24 * HOUR_MS

/** A root with its key. */
export interface TestRoot {
  readonly certificate: Certificate
  readonly privateKey: Uint8Array<ArrayBuffer>
}

/** A root that is an hour old at `now`. */
export async function testRoot(commonName: string, now: number): Promise<TestRoot> {
  return await createRoot({ now: now - HOUR_MS, serial: systemRandom.bytes(20), commonName })
}

/** Returns the root `next`, cross-signed with the key of `old`. */
export const crossed = async (next: TestRoot, old: TestRoot, now: number, lifetimeMs?: number): Promise<Certificate> =>
  await crossSignRoot({
    root: next.certificate,
    issuer: old.certificate,
    signer: openSigner(old.privateKey),
    serial: systemRandom.bytes(20),
    now,
    ...(lifetimeMs === undefined ? {} : { lifetimeMs }),
    verifier: systemVerifier,
  })

/** Cross-signs as Docker does: the result has the same name as its issuer, and no authority key identifier. */
export async function dockerCrossed(next: TestRoot, old: TestRoot): Promise<Certificate> {
  const der = await forge({
    ...twinOf(next.certificate),
    issuer: old.certificate.subject.der,
    signer: openSigner(old.privateKey),
    extensions: [...CA, subjectKeyId(next.certificate.subjectKeyId!)],
  })
  return parseCertificate(der)
}

export const rootOfCluster = ({ root, rootKey }: TestCluster): TestRoot => ({ certificate: root, privateKey: rootKey })

export const apply = (state: AuthorityState, ...commands: readonly AuthorityCommand[]): AuthorityState =>
  commands.reduce((at, command) => clusterAuthority.decide(at, command).reduce(clusterAuthority.evolve, at), state)

export const replay = (events: readonly AuthorityEvent[]): AuthorityState =>
  events.reduce(clusterAuthority.evolve, clusterAuthority.initial)

/** Returns the state that is restored from a snapshot of `state`. */
export const restored = (state: AuthorityState): AuthorityState => replay(authorityEvents(state))

export function founded(state: AuthorityState): FoundedAuthority {
  if (state.phase === 'unfounded') throw new Error('there is no cluster')
  return state
}

export const foundedOn = (root: TestRoot, now: number): FoundedAuthority =>
  founded(
    apply(clusterAuthority.initial, {
      type: 'found',
      clusterId: testClusterId(1),
      certificate: root.certificate.pem,
      privateKey: root.privateKey,
      lifetimeMs: DEFAULT_LIFETIME_MS,
      now,
    }),
  )

export const start = (
  next: TestRoot,
  crossSigned: Certificate,
  now: number,
): AuthorityCommand & { type: 'start-rotation' } => ({
  type: 'start-rotation',
  root: { certificate: next.certificate.pem, privateKey: next.privateKey },
  crossSigned: crossSigned.pem,
  now,
})

export const calm = { issueLatencyMs: 10, queueDepth: 0 }
export const strain = { issueLatencyMs: 10, queueDepth: 10_000 }

export const policy = (change: Partial<RotationPolicy> = {}): RotationPolicy => ({
  ...DEFAULT_ROTATION_POLICY,
  ...change,
})

export const member = (nodeId: string, reachable = true): RotationMember => ({ nodeId, reachable })

export const parsed = (pem: string): Certificate => parseCertificate(pem)

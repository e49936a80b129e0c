// Bootstraps a CA, and joins nodes to it, with the pure calls. The signer fails at random, and some arguments are
// wrong. Keys and random bytes come from the seed, so the trace has each certificate and token as it is.

import { createCsr } from '@leastwise/identity'
import { systemDigest, systemVerifier } from '@leastwise/identity/node'
import { FailingPorts, SIGNER_FAULTS, seededKey } from './failing-ports.ts'
import type { Scenario, Stage } from './scenario.ts'

const JOINS = 8
const HOUR_MS = 3_600_000
const CLUSTER_ID = 'c'.repeat(25)
const WRONG_VALUES = [undefined, null, 'x', -1, 1e15, {}]

/** Sometimes gives one or two members a wrong value. Two show the order of the checks. */
function spoil<Argument extends object>({ dice }: Stage, argument: Argument): Argument {
  if (!dice.oneIn(5)) return argument
  const wrongMember = () => [dice.pick(Object.keys(argument)), dice.pick(WRONG_VALUES)] as const
  const members = dice.oneIn(2) ? [wrongMember()] : [wrongMember(), wrongMember()]
  return { ...argument, ...Object.fromEntries(members) }
}

async function play(stage: Stage): Promise<void> {
  const { release, dice, trace } = stage
  const failing = new FailingPorts(stage)
  const signer = failing.signer('the root', seededKey(dice))
  const random = { bytes: (length: number) => new Uint8Array(dice.bytes(length)) }
  const ports = { now: Date.UTC(2026, 0, 1), random, digest: systemDigest, verifier: systemVerifier }
  const attempt = async <Result>(
    label: string,
    call: () => Result,
    describe?: (result: Awaited<Result>) => unknown,
  ) => {
    failing.mend()
    if (dice.oneIn(5)) failing.plant(SIGNER_FAULTS)
    return await trace.call(label, async (): Promise<Awaited<Result>> => await call(), describe)
  }
  const pemOf = ({ pem }: { readonly pem: string }): string => pem

  const rootOptions = spoil(stage, { ...ports, commonName: 'root', clusterId: CLUSTER_ID, lifetimeMs: 9 * HOUR_MS })
  const root = await attempt('selfSignedRoot', () => release.selfSignedRoot(signer, rootOptions), pemOf)
  if (root === undefined) return
  const parts = spoil(stage, { certificate: root, signer, intermediates: dice.pick([[], [root], [root, root]]) })
  const open = () => release.openAuthority(parts, ports)
  const authority = await attempt('openAuthority', open, ({ intermediates }) => intermediates.length)
  if (authority === undefined) return

  const { initial, evolve } = release.tokenRegistry
  const tokenOptions = { ...ports, trustBundle: root.pem }
  const minted = release.mintJoinToken(initial, { role: 'worker', zone: 'pay', uses: 4 }, tokenOptions)
  let registry = minted.events.reduce(evolve, initial)
  const keys = Array.from({ length: 6 }, () => seededKey(dice))
  for (let count = 0; count < JOINS; count += 1) {
    const csr = release.parseCsr((await createCsr(dice.pick(keys))).pem)
    const redeem = () => release.redeemJoinToken(registry, minted.token, spoil(stage, { ...tokenOptions, csr }))
    const joined = await attempt('redeemJoinToken', redeem)
    if (joined === undefined) continue
    registry = joined.events.reduce(evolve, registry)

    const { nodeId, role, zone } = joined
    const lifetimeMs = dice.pick([0.5, 1, 2, 2, 10]) * HOUR_MS
    const hostGrant = spoil(stage, { hosts: ['db.example', '10.0.0.1'], lifetimeMs })
    const issueHost = () => release.issueHostCertificate(authority, csr, hostGrant, spoil(stage, ports))
    await attempt('issueHostCertificate', issueHost, pemOf)
    const grant = spoil(stage, { nodeId, role, zone, clusterId: CLUSTER_ID, lifetimeMs })
    const issue = () => release.issueCertificate(authority, csr, grant, spoil(stage, ports))
    const certificate = await attempt('issueCertificate', issue, pemOf)
    if (certificate === undefined) continue

    const now = ports.now + dice.pick([0, 0, 3]) * HOUR_MS
    const trust = spoil(stage, { ...ports, now, roots: [root], clusterId: CLUSTER_ID })
    await attempt('verifyPeer', () => release.verifyPeer([certificate], trust))
    await attempt('renewalDelay', () => release.renewalDelay(certificate, now, dice.pick([0, 0.5, 0.99])))
  }
}

export const PURE_JOINS: Scenario = {
  play,
  seeds: 60,
  cases: [
    'selfSignedRoot throws AUTHORITY_KEY_MISMATCH',
    'openAuthority throws AUTHORITY_KEY_MISMATCH',
    'issueCertificate throws error: the signer is down',
    'issueHostCertificate throws error: the signer is down',
    'LIFETIME_EXCEEDS_ISSUER',
    'TOKEN_EXHAUSTED',
    'PEER_EXPIRED',
    'verifyPeer returns',
  ],
}

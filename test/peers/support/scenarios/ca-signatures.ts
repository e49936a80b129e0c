// Lets a CA sign joins, repeated joins and renewals, while its store and its signer fail. During a signature or a write,
// a second server changes the node's role, evicts it, revokes its token, or rotates the root.

import { createCsr, parseCertificateChain, type Role } from '@leastwise/identity'
import type { OpenCa } from '@leastwise/identity/node'
import { generateUnlockKey, type JoinTokens } from '@leastwise/tokens/node'
import { CA_LINK, type CaLink } from '../../../../packages/identity/src/node/blocks/ca/ca-link.ts'
import { sleepForEver } from '../../../model/increments/stepped-worker.ts'
import { testStore } from '../../../support/test-store.ts'
import { FailingPorts, SIGNER_FAULTS, STORE_FAULTS, seededKey } from './failing-ports.ts'
import { type Scenario, type Stage, stopTime } from './scenario.ts'

const STEPS = 24

interface Server {
  readonly ca: OpenCa
  readonly tokens: JoinTokens
}

interface Machine {
  readonly nodeId: string
  readonly role: Role
  readonly zone?: string | undefined
  readonly tokenId: string
  csr: Awaited<ReturnType<typeof createCsr>>
}

function describeChain(chain: string): unknown {
  return parseCertificateChain(chain).map(({ serial, dnsNames, notAfter }) => ({ serial, dnsNames, notAfter }))
}

async function admit({ dice }: Stage, { tokens }: Server): Promise<Machine> {
  const { token, id } = await tokens.create({ role: 'worker', zone: dice.pick([undefined, 'batch']) })
  const csr = await createCsr(seededKey(dice))
  return { ...(await tokens.redeem(token, { csr: csr.pem })), tokenId: id, csr }
}

/** Signs as the join route of `serveHttps` does, which tells the CA of the token. */
async function join({ ca, tokens }: Server, { csr, ...grant }: Machine): Promise<string> {
  const link = Reflect.get(ca, CA_LINK) as CaLink
  using _join = await link.beginJoin({ ...grant, publicKey: csr.publicKey, csrText: csr.pem, redeem: tokens.redeem })
  return await ca.sign(csr.pem, grant)
}

async function play(stage: Stage): Promise<void> {
  const { release, dice, trace } = stage
  using _time = stopTime()
  let time = Date.UTC(2026, 0, 1)
  const failing = new FailingPorts(stage)
  const records = testStore().store
  const [key, nextKey] = [seededKey(dice), seededKey(dice)]
  const shared = { unlockKey: generateUnlockKey(), clock: { now: () => time, sleep: sleepForEver } }
  const watched = { ...shared, store: failing.store(records), onEvent: (event: object) => trace.note('event', event) }
  const temporary = { zones: ['batch'] }
  const signers = { key: failing.signer('the root', key), nextKey: failing.signer('the next root', nextKey) }
  await using ca = await release.openCa({ ...watched, ...signers, temporary })
  await using tokens = await release.openJoinTokens({ ...watched, trustBundle: ca.trustBundle })
  const ofRival = { ...shared, store: { ...records, pollMs: 60_000 } }
  await using rivalCa = await release.openCa({ ...ofRival, key, nextKey, temporary })
  await using rivalTokens = await release.openJoinTokens({ ...ofRival, trustBundle: ca.trustBundle })

  const interfere = async ({ nodeId, role, tokenId, csr }: Machine): Promise<void> => {
    const [name, act] = dice.pick<readonly [string, () => Promise<unknown>]>([
      ['promotes', () => rivalCa.setRole(nodeId, 'manager')],
      ['demotes', () => rivalCa.setRole(nodeId, 'worker')],
      ['evicts', () => rivalCa.evict(nodeId)],
      ['signs', async () => describeChain(await rivalCa.sign(csr.pem, { nodeId, role }))],
      ['revokes', () => rivalTokens.revoke(tokenId)],
      ['rotates', () => rivalCa.rotateRoot({ key: nextKey })],
    ])
    await trace.call(`the rival ${name}`, act)
  }

  let machine = await admit(stage, { ca, tokens })
  for (let step = 0; step < STEPS; step += 1) {
    time += dice.pick([1000, 60_000])
    const isNew = step === 0 || dice.oneIn(4)
    if (isNew) machine = await admit(stage, { ca, tokens })
    else if (dice.oneIn(2)) machine.csr = await createCsr(seededKey(dice))
    const { nodeId, role, zone, csr } = machine

    if (dice.oneIn(8)) await interfere(machine)
    if (dice.oneIn(2)) failing.before(dice.pick(['signature', 'write']), () => interfere(machine))
    if (dice.oneIn(4)) failing.plant([...STORE_FAULTS, ...SIGNER_FAULTS])
    const kind = isNew ? 'join' : dice.pick(['join', 'sign', 'renew'] as const)
    const calls = {
      join: () => join({ ca, tokens }, machine),
      sign: () => ca.sign(csr.pem, { nodeId, role, zone }),
      renew: () => ca.renew(csr.pem, () => ({ nodeId, role, zone })),
    }
    await trace.callWithStack(kind, calls[kind], describeChain)
    failing.mend()
    await trace.call('the stored node', () => rivalCa.node(nodeId))
  }
  trace.nameLongIds()
}

export const CA_SIGNATURES: Scenario = {
  play,
  seeds: 20,
  cases: [
    'the next root signs',
    'the rival promotes returns',
    'is overtaken',
    'the signer is down',
    'join throws TOKEN_REVOKED',
    'throws STORE_FAILED',
    'renew returns',
    'renew names its caller: true',
  ],
}

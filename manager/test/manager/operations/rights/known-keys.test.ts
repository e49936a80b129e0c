import { systemRandom } from 'leastwise/identity/node'
import { createRoot } from 'leastwise/identity/x509'
import { expect, it } from 'vitest'
import { certificateFingerprint } from '../../../../packages/manager/src/ca/issuing/fingerprint.ts'
import { listKnownKeys } from '../../../../packages/manager/src/operations/rights/known-keys.ts'
import type { ClusterState } from '../../../../packages/manager/src/state/cluster-state.ts'
import { auditStatePart } from '../../../../packages/manager/src/state/parts/audit-trail.ts'
import { NODES, now, twoZones } from './two-zones.ts'

const { certificate } = await createRoot({ now, serial: systemRandom.bytes(20), commonName: 'own' })
const authority = { phase: 'stable', roots: [{ certificate: certificate.pem }], rotation: null }

/** Each call is `NAME OPERATION [NODE]`. The record of a root has the form of release 0.6. */
async function keysOfErin(...calls: readonly string[]) {
  const audit = calls.reduce((trail, call) => {
    const [name = '', operation = '', id = NODES.manager] = call.split(' ')
    const targets = [operation === 'root/rotate' ? { kind: 'root' } : { kind: 'node', id }]
    const record = { at: now, by: { kind: 'program', name }, operation, targets } as const
    return auditStatePart.evolve(trail, { type: 'change-recorded', record })
  }, auditStatePart.initial)
  const state = { ...twoZones, authority, audit } as unknown as ClusterState
  return await listKnownKeys(state, (by) => 'name' in by && by.name === 'erin')
}

it('a leaver knows the unlock key that it has typed, also behind many records, until another one is set', async () => {
  const known = [{ kind: 'unlock-key', id: NODES.manager }]
  const many = Array.from({ length: 300 }, () => 'frank node/renew')
  expect(await keysOfErin('frank autolock/on', 'erin unlock', 'frank unlock', ...many)).toEqual(known)
  expect(await keysOfErin('erin autolock/on', `frank autolock/rotate ${NODES.removed}`)).toEqual(known)
  expect(await keysOfErin('erin unlock', 'frank autolock/rotate')).toEqual([])
  expect(await keysOfErin(`erin autolock/on ${NODES.removed}`)).toEqual([])
})

it('the last root rotation in a record of release 0.6 may have brought a key', async () => {
  const known = [{ kind: 'root-key', id: certificateFingerprint(certificate) }]
  expect(await keysOfErin('frank root/rotate', 'erin root/rotate')).toEqual(known)
  expect(await keysOfErin('erin root/rotate', 'frank root/rotate')).toEqual([])
})

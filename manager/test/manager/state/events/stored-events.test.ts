import { assignmentsOf, type SecretCatalogueState } from 'leastwise/secrets/parts'
import { expect, it } from 'vitest'
import { issuingPartsOf, trustBundleOf } from '../../../../../blocks/membership/src/rotation/bundles.ts'
import { secretVersions } from '../../../../../packages/secrets/src/catalogue/catalogue-queries.ts'
import { founded } from '../../../../../test/blocks/membership/support/rotation-support.ts'
import stored from '../../../../../test/vectors/secrets/changed-secret.json' with { type: 'json' }
import { emptyCluster } from '../../../../packages/manager/src/state/cluster-decider.ts'
import { applyEntry, decodeClusterSnapshot } from '../../../../packages/manager/src/state/events/validate-events.ts'
import { listAuditRecords } from '../../../../packages/manager/src/state/parts/audit-trail.ts'
import { lastRestoreTimeOf } from '../../../../packages/manager/src/state/restores/last-restore.ts'
import { encodeClusterSnapshot } from '../../../../packages/manager/src/state/store.ts'
import details from '../../../vectors/cluster/audit-details.json' with { type: 'json' }
import ended from '../../../vectors/cluster/ended-bridges.json' with { type: 'json' }
import restored from '../../../vectors/cluster/restored.json' with { type: 'json' }

const bytesOf = (text: string): Uint8Array => new TextEncoder().encode(text)
const given = (state: SecretCatalogueState): readonly string[] =>
  assignmentsOf(state, 'n1').secrets.map(
    ({ id, value }) => `${id}=${value.expose((bytes) => Buffer.from(bytes).toString())}`,
  )

it('an updated secret can be read from stored log entries and from a stored snapshot', () => {
  const log = stored.entries.reduce((state, entry) => applyEntry(state, bytesOf(entry)).state, emptyCluster)
  const snapshot = decodeClusterSnapshot(bytesOf(stored.snapshot))
  for (const { secrets, managers } of [log, snapshot]) {
    expect(secretVersions(secrets, 'db')).toEqual([
      { valueVersion: 5, state: 'current', sizeBytes: 4, createdAt: 5 },
      { valueVersion: 4, state: 'previous', sizeBytes: 4, createdAt: 4 },
      { valueVersion: 3, state: 'retired', sizeBytes: 3, createdAt: 3, from: 1, retiredAt: 7 },
      { valueVersion: 2, state: 'former', sizeBytes: 3, createdAt: 2, expiresAt: 9000 },
      { valueVersion: 1, state: 'retired', sizeBytes: 3, createdAt: 1, retiredAt: 7 },
    ])
    expect(given(secrets)).toEqual(['db.t1=two'])
    expect(managers.get('m1')).toEqual({ address: '10.0.0.1:4242', reads: 2 })
  }
})

it('the time of a restore and the keys from before autolock can be read from stored entries, and survive a snapshot', async () => {
  const log = restored.entries.reduce((state, entry) => applyEntry(state, bytesOf(entry)).state, emptyCluster)
  for (const state of [log, decodeClusterSnapshot((await encodeClusterSnapshot(log, 2n, 1n)).data)]) {
    expect(lastRestoreTimeOf(state)).toBe(1_793_000_000_000)
    expect(state.managers.get('m1')?.unlockedKeyIds).toEqual(['ab12', 'cd34'])
  }
})

it('the program and the root key of audit records can be read from a stored entry and from a stored snapshot', () => {
  const log = applyEntry(emptyCluster, bytesOf(details.entry)).state
  for (const { audit } of [log, decodeClusterSnapshot(bytesOf(details.snapshot))])
    expect([...listAuditRecords(audit)].map(({ targets }) => targets[0])).toMatchObject([
      { kind: 'service', program: '/opt/My App/run' },
      { kind: 'root', key: 'brought', fingerprint: details.fingerprint },
      { kind: 'root', key: 'new' },
    ])
})

it('an exposed rotation that ends a bridge can be read from a stored entry and from a stored snapshot', () => {
  const before = decodeClusterSnapshot(bytesOf(ended.before))
  const { bridges, roots } = founded(before.authority)
  expect(bridges).toHaveLength(2)
  const { state, events } = applyEntry(before, bytesOf(ended.entry))
  expect(events).toHaveLength(3)
  for (const { authority } of [state, decodeClusterSnapshot(bytesOf(ended.after))]) {
    const { intermediates } = issuingPartsOf(founded(authority), ended.now)
    expect(intermediates.map(({ pem }) => pem)).toEqual([bridges[0]?.crossSigned])
    expect(trustBundleOf(founded(authority))).toBe(roots[0].certificate + ended.newRoot)
  }
})

it('the role of a removed manager can be read from the stored audit record of its removal', () => {
  const [record] = listAuditRecords(applyEntry(emptyCluster, bytesOf(ended.removal)).state.audit)
  expect(record?.targets).toContainEqual(expect.objectContaining({ kind: 'node', role: 'manager' }))
})

it('the ended roots can be read from the stored audit record of an exposed rotation', () => {
  const [record] = listAuditRecords(applyEntry(emptyCluster, bytesOf(ended.rotation)).state.audit)
  expect(record?.targets).toEqual([{ kind: 'root', key: 'new', ended: '0a1b,2c3d' }])
})

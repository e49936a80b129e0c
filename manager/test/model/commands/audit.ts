import * as fc from 'fast-check'
import { verifyAudit } from 'leastwise'
import { expect } from 'vitest'
import { readRecords } from '../../cluster/support/audit-records.ts'
import { MARK } from '../model.ts'
import type { System } from '../system.ts'
import { type Command, command } from './command.ts'

/**
 * The law of the audit trail: a replay of its records gives exactly the secrets, services and workers that exist. Nothing
 * is made twice, or removed without having been made. Only a restore can lose the join of a node that is removed later.
 */
export async function checkAuditTrail({ openManager: manager }: System): Promise<void> {
  if (manager === null) return
  const records = await readRecords(manager)
  expect(
    records.map(({ number }) => number),
    'numbers of audit records',
  ).toEqual(
    records.map(({ operation, number }, at) => {
      const next = (records[at - 1]?.number ?? 0) + 1
      return operation === 'restore' ? Math.max(number, next) : next
    }),
  )
  expect(JSON.stringify(records), 'audit records').not.toContain(MARK)
  const replayed = new Set<string>()
  const removed = new Set<string>()
  const restoredFrom = records.find(({ operation }) => operation === 'restore')?.number ?? Infinity
  for (const { number, operation, targets } of records)
    for (const { kind, id, name } of targets.filter((one) => operation.startsWith(`${one.kind}/`))) {
      const item = `${kind} ${id ?? name}`
      if (/^(secret\/create|node\/(join|approve))$/.test(operation))
        expect(replayed, 'a repeated record').not.toContain(item)
      if (/^(secret\/(create|import)|node\/(join|approve)|service\/apply)$/.test(operation)) replayed.add(item)
      if (!/^(secret|node|service)\/(rm|leave)$/.test(operation)) continue
      const mayBeLost = /^(node|secret)\/rm$/.test(operation) && number > restoredFrom && !removed.has(item)
      expect(replayed.delete(item) || mayBeLost, `the record that made ${item}`).toBe(true)
      removed.add(item)
    }
  const existing = [
    ...manager.secrets.list().map(({ id }) => `secret ${id}`),
    ...manager.services.list().map(({ name }) => `service ${name}`),
    ...manager.nodes.list({ role: 'worker' }).map(({ id }) => `node ${id}`),
  ]
  expect(replayed, 'the replay of the audit trail').toEqual(new Set(existing))
}

const exportAcrossRestart = command('export the audit trail, restart, and export it again', async (_model, system) => {
  const before = await system.manager()
  const { hash } = await verifyAudit(await before.signedAudit(), { trustBundle: before.trustBundle })
  await system.closeManager()
  const { signedAudit, trustBundle } = await system.manager()
  expect(await verifyAudit(await signedAudit(), { trustBundle, after: hash })).toMatchObject({ first: 1, hash })
})

export const auditCommands: readonly fc.Arbitrary<Command>[] = [fc.constant(exportAcrossRestart)]

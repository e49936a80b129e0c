import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { createIdentityFile, type OperatorRights, parseAddress } from 'leastwise/operator'
import type { OperationDefinition } from '../../../../packages/contract/src/calls/operation.ts'
import { encodeRequest } from '../../../../packages/contract/src/calls/wire-form.ts'
import { streamFromManager } from '../../../../packages/operator/src/client.ts'
import { readIdentityFile } from '../../../../packages/operator/src/identity-file.ts'
import { BUILDS } from '../../../cluster/support/join-rule-rig.ts'
import { openOperatorRig, outcomeOf } from './operator-rig.ts'

const NOUNS = join(import.meta.dirname, '../../../../packages/contract/src/operations')
const modules = await Promise.all(
  readdirSync(NOUNS).map(
    async (file) => (await import(/* @vite-ignore */ join(NOUNS, file))) as Record<string, object>,
  ),
)
export const OPERATIONS = modules
  .flatMap((module) => Object.values(module))
  .filter((value): value is OperationDefinition<object, unknown> => 'path' in value)

/** The input for each path, in the order of the calls. */
type Calls = Readonly<Record<string, object>>

const each = (paths: string, input: object = {}): Calls =>
  Object.fromEntries(paths.split(/\s+/).map((path) => [path, input]))

/** Opens a cluster in which the zone `api` has one thing of each kind, and lists a call of each operation. */
export async function prepare(rights: OperatorRights, options: Parameters<typeof openOperatorRig>[0] = {}) {
  const rig = await openOperatorRig({
    ...options,
    trustDomain: 'example.org',
    issuer: 'https://127.0.0.1:1',
  })
  const { manager, address, issue, joinWith, newPath } = rig
  const [zone, secret, value] = ['api', 'key', Buffer.from('birch')]
  const token = await manager.tokens.create({ role: 'worker', zone, uses: 2 })
  const agent = await joinWith(token)
  agent.run('work', () => undefined)
  await manager.secrets.create({ name: secret, value: 'amber', zone })
  const work = { zone, handler: 'work' }
  const { id } = await manager.tasks.create(work, { readyWithinMs: 20_000 })
  await manager.tasks.ended(id)
  const service = { ...work, name: 'web', replicas: 0 }
  await manager.services.apply(service)
  await issue('other')
  const reads: Calls = {
    ...each(`status metrics events cluster/overview cluster/settings ca/info ca/issuers ca/bundle ca/tasks oidc/documents
      root/status root/wait trust/publication node/ls node/waiting node/evictions operator/ls token/ls join-rule/ls
      secret/ls secret/receipts receipt/ls task/ls task/secret-programs service/ls identity/ls audit/ls audit/export`),
    ...each('node/inspect node/blast-radius', { id: agent.id }),
    ...each('secret/inspect secret/versions secret/explain secret/rotation', { secret }),
    ...each('task/inspect task/wait', { id }),
    ...each('service/inspect service/wait', { name: 'web' }),
  }
  const inZone: Calls = {
    'secret/create': { name: 'new', value, zone },
    'secret/import': { content: Buffer.from('A=b'), zone, grant: { zone } },
    'secret/update': { secret, value },
    'secret/rollback': { secret },
    'secret/retire': { secret, version: 2 },
    'secret/offer': { secret, value },
    'secret/switch': { secret, version: 4 },
    ...each('secret/grant secret/revoke', { secret, zone }),
    'secret/rm': { secret },
    ...each('task/run task/run-to-its-end', work),
    ...each('task/logs task/rm', { id }),
    'service/create': { ...service, name: 'new' },
    'service/apply': { ...service, spec: 1 },
    'service/update': { name: 'web', spec: 2 },
    'service/forget-volume': { name: 'web', nodeId: agent.id },
    ...each('service/rollback service/restart service/logs service/rm', { name: 'web' }),
    ...each('identity/grant identity/revoke', { service: 'web', zone }),
    'token/create': { role: 'worker', zone, removeAfterMs: 60_000 },
    'token/revoke': { id: token.id },
    ...each('node/drain node/undrain node/rm', { id: agent.id }),
  }
  const others: Calls = {
    'node/label': { id: agent.id, set: { disk: 'ssd' } },
    ...each('node/renew node/approve node/promote node/demote', { id: agent.id }),
    'token/rotate': { role: 'worker', zone },
    'join-rule/create': { ...BUILDS, zone },
    'join-rule/rm': { name: BUILDS.name },
    'operator/issue': { name: 'new', csr: await createIdentityFile(newPath()), zone },
    'operator/rm': { operator: 'other' },
    'trust/publish': { publication: '', replaces: '' },
    'cluster/update': { taskHistory: 500 },
    'backup/create': { file: newPath() },
    unlock: { unlockKey: value },
    ...each(
      'node/pin cluster/dismiss-restore cluster/crl oidc/rotate autolock/on autolock/rotate autolock/off root/abort root/rotate',
    ),
  }
  const target = {
    address: parseAddress(address),
    identity: readIdentityFile((await issue('tried', rights)).identity, Date.now()),
  }
  /** Returns all parts of the answer, or the error. The stream of a rotation never ends, so it gives its first part. */
  const answerOf = async (path: string, input: object): Promise<unknown> => {
    const parts: unknown[] = []
    try {
      for await (const part of streamFromManager(
        target,
        encodeRequest(OPERATIONS.find((one) => one.path === path)!, input),
      ))
        if (parts.push(part) > 0 && path === 'secret/rotation') break
      return parts
    } catch (error) {
      return { code: (error as { code?: string }).code, message: (error as Error).message }
    }
  }
  /** Makes the calls, and returns the outcomes that differ from the usual one. */
  const exceptionsOf = async (calls: Calls, usual: string) => {
    const found: Record<string, string> = {}
    for (const [path, input] of Object.entries(calls)) {
      const parts = streamFromManager(target, encodeRequest(OPERATIONS.find((one) => one.path === path)!, input))
      const outcome = await outcomeOf(parts.next())
      await parts.return()
      if (outcome !== usual) found[path] = outcome
    }
    return found
  }
  const contents = () => [
    manager.secrets.list(),
    manager.tasks.list(),
    manager.services.list(),
    manager.tokens.list(),
    manager.operators.list(),
  ]
  return { ...rig, reads, inZone, others, answerOf, exceptionsOf, contents }
}

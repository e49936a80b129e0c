import { lookUpEntry } from '@leastwise/base'
import { nodeOf } from '@leastwise/membership/membership/membership-state.ts'
import { inspectSecret } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import { listTokens } from '@leastwise/tokens/registry/state.ts'
import { findExternalSecret } from '../../secrets/sources/sourced-secrets.ts'
import type { ClusterCommand, CommandsByPart, StatePartCommand, StatePartName } from '../../state/cluster-state.ts'
import { findService } from '../../state/parts/tasks/service-list.ts'
import { findTask, hasTaskEnded } from '../../state/parts/tasks/task-list.ts'
import { decodeMark } from '../../state/restores/mark-codec.ts'
import {
  isLimitedToZone,
  ownsGrant,
  ownsNode,
  ownsService,
  ownsTask,
  ownsWork,
  type ZoneView,
} from '../../state/rights/zone-contents.ts'

interface CommitView extends ZoneView {
  /** The ids of the secrets that the commit creates. Each of those commands is checked by itself. */
  readonly created: ReadonlySet<string>
}

const ownsSecretId = (view: CommitView, id: string): boolean =>
  view.created.has(id) || isLimitedToZone(view, inspectSecret(view.state.secrets, id) ?? {})

function mayRemoveTask(view: ZoneView, id: string): boolean {
  const task = findTask(view.state.tasks, id)
  if (task === null) return false
  if (!hasTaskEnded(task) || task.ownerZone === view.zone) return ownsTask(view, task)
  // The node and the secrets of an ended task may have been removed.
  const service = task.slot === undefined ? null : findService(view.state.services, task.service ?? '')
  if (service !== null) return ownsService(view, service.name)
  const secrets = task.secrets.filter(({ secretId }) => inspectSecret(view.state.secrets, secretId) !== null)
  return ownsTask(view, { ...task, secrets })
}

/** For each part of the state: whether a command stays in the zone. All commands of other parts are refused. */
const RULES: { readonly [Part in StatePartName]?: (view: CommitView, command: CommandsByPart[Part]) => boolean } = {
  secrets(view, command) {
    // With the manager's own labels, a secret would follow any path of a source.
    if (command.type === 'create')
      return isLimitedToZone(view, command) && !Object.keys(command.labels).some((key) => key.startsWith('leastwise.'))
    if (command.type === 'grant')
      return ownsNode(view, command.nodeId) && command.references.every(({ secretId }) => ownsSecretId(view, secretId))
    if (command.type === 'release') return mayRemoveTask(view, command.taskId)
    // The limit of a secret from a source also holds for its path, so a removal would open that path to other zones.
    return (
      'id' in command &&
      ['remove', 'retire', 'rollback', 'switch', 'update'].includes(command.type) &&
      ownsSecretId(view, command.id) &&
      findExternalSecret(view.state, command.id) === null
    )
  },
  sealed: (view, { secretId }) => view.created.has(secretId),
  grants(view, command) {
    if (command.type === 'grantee-forgotten') return ownsNode(view, command.nodeId)
    if (command.type === 'secret-revoked') return ownsSecretId(view, command.secretId)
    if (command.type === 'secret-granted') {
      const { secretId, to } = command
      return ownsSecretId(view, secretId) && (to.zone === undefined ? ownsNode(view, to.nodeId) : to.zone === view.zone)
    }
    if (command.type !== 'grants-kept') return false
    const { nodeId, secretIds } = command.kept
    const before = lookUpEntry(view.state.grants.kept, nodeId)?.secretIds ?? []
    return (
      secretIds.every((id) => before.includes(id)) &&
      before.every((id) => secretIds.includes(id) || ownsSecretId(view, id))
    )
  },
  receipts: (view, command) =>
    command.type === 'note' &&
    (ownsSecretId(view, command.receipt.secretId) || ownsNode(view, command.receipt.nodeId ?? '')),
  tasks(view, command) {
    if (command.type === 'run') return ownsTask(view, command)
    if (command.type === 'remove') return mayRemoveTask(view, command.id)
    return command.type === 'forget-node' && ownsNode(view, command.nodeId)
  },
  services: (view, command) =>
    command.type === 'service-set'
      ? ownsService(view, command.service.name) && ownsWork(view, command.service.name, command.service.current.work)
      : command.type === 'service-removed' && ownsService(view, command.name),
  volumes: (view, { type, service, nodeId }) =>
    type === 'volume-forgotten' &&
    ownsService(view, service) &&
    (ownsNode(view, nodeId) || nodeOf(view.state.membership, nodeId) === null),
  restoreChecks: (view, { subject }) => {
    const mark = decodeMark(subject)
    return mark?.kind === 'service' && ownsService(view, mark.name)
  },
  identityGrants: (view, command) => ownsGrant(view, command.type === 'grant' ? command.grant : command),
  // The first task with an identity creates the keys.
  taskKeys: ({ state }, { type }) => type !== 'set-issuer' && state.taskKeys.sequence === 0,
  tokens: ({ state, zone }, command) =>
    command.type === 'mint'
      ? command.role === 'worker' && command.zone === zone
      : command.type === 'revoke' &&
        listTokens(state.tokens, command.now).find(({ id }) => id === command.id)?.zone === zone,
  // Labels select nodes in all zones. A token without labels also has this command.
  labels: (_, { of, labels }) => of === 'tokens' && Object.keys(labels).length === 0,
  makers: (view, { kind, zone }) => kind === 'token' && zone === view.zone,
  absences: (view, command) =>
    command.type === 'note-time' || (command.type === 'end' && ownsNode(view, command.nodeId)),
  drains: (view, { nodeId }) => ownsNode(view, nodeId),
  membership: (view, command) => command.type === 'evict' && ownsNode(view, command.nodeId),
  // The removal of a node bans its pod or its reusable JWTs.
  joinRules: (view, command) =>
    (command.type === 'ban' && ownsNode(view, command.nodeId)) ||
    (command.type === 'use-instance' && ownsNode(view, command.instance.nodeId)),
  recoveries: (view, command) => command.type === 'forget-recovery' && ownsNode(view, command.nodeId),
}

/** Whether all commands of a commit change only what belongs to the zone, before and after the change. */
export function staysInZone(view: ZoneView, commands: readonly ClusterCommand[]): boolean {
  const created = new Set(
    commands.flatMap((one) => (one.part === 'secrets' && one.command.type === 'create' ? one.command.id : [])),
  )
  const isAllowed = <Part extends StatePartName>({ part, command }: StatePartCommand<Part>): boolean =>
    RULES[part]?.({ ...view, created }, command) === true
  return commands.every(isAllowed)
}

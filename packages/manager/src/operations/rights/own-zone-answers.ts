import type * as Contract from '@leastwise/contract'
import { listOperators } from '@leastwise/identity'
import type { SecretVersion } from '@leastwise/secrets'
import { rightsOf } from '../../state/parts/identity/rights.ts'
import type { ZoneView } from '../../state/zone-contents.ts'
import { CONDITIONS, EVENT, OVERVIEW, RECORD, STATUS } from './own-zone-health.ts'
import { each, fields, ofZone, only, type Shape, sentence, whole } from './shapes.ts'
import { SEES, sees } from './zone-sight.ts'

type Item = Readonly<Record<string, unknown>>

const named = (names: string): Shape<Item> => fields<Item>(names.split(' '))

const VERSION = ['valueVersion', 'sizeBytes', 'state', 'createdAt', 'from', 'expiresAt', 'retiredAt'] as const
const WORK = [
  'command',
  'env',
  'handler',
  'identity',
  'image',
  'secretSignal',
  'secrets',
  'spec',
  'stopGraceMs',
  'templates',
] as const

const SECRET = only<Contract.SecretDetails & { readonly keptLimits?: true; readonly nothingRevoked?: true }>(
  ({ zones }, view) => String(zones) === view.zone,
  fields(
    [
      'id',
      'name',
      'labels',
      'createdAt',
      'updatedAt',
      'valueVersion',
      'sizeBytes',
      'users',
      'sealed',
      'from',
      'zones',
      'services',
      'grants',
      'keptLimits',
      'nothingRevoked',
    ],
    { versions: each(fields([...VERSION, 'granted', 'held', 'taken'])), conditions: CONDITIONS },
  ),
)

const TASK_FIELDS = fields<Contract.TaskDetails>([
  ...WORK,
  ...([
    'id',
    'nodeId',
    'state',
    'exitCode',
    'message',
    'createdAt',
    'key',
    'timeoutMs',
    'service',
    'nodeState',
    'host',
    'zone',
    'startedAt',
    'endedAt',
  ] as const),
])
const TASK = only<Contract.ListedTask>(({ id }, view) => SEES.task(view, id), TASK_FIELDS as Shape<Contract.ListedTask>)
const LINE = ['stream', 'at', 'text', 'missed'] as const

const SERVICE = only<Contract.ServiceDetails>(
  ({ name }, view) => SEES.service(view, name),
  fields(
    [
      ...WORK,
      'name',
      'replicas',
      'running',
      'state',
      'zone',
      'nodeId',
      'nodeLabels',
      'revision',
      'imageDigest',
      'lostAfterMs',
      'monitorMs',
      'restartOnSecretChange',
      'pauseOnFailure',
      'createdAt',
      'updatedAt',
    ],
    {
      reason: sentence,
      volumeNodeIds: each(only<string>((id, view) => sentence(id, view) === id)),
      tasks: each(TASK),
      endedTasks: each(TASK),
    },
  ),
)

const NODE = only<Contract.NodeDetails>(
  ({ id }, view) => SEES.node(view, id),
  fields([
    'id',
    'role',
    'state',
    'certificate',
    'serial',
    'notAfter',
    'admittedAt',
    'thisManager',
    'zone',
    'labels',
    'tokenId',
    'joinRule',
    'removeAfterMs',
    'drained',
    'host',
    'heardAt',
    'runs',
    'version',
    'activeTasks',
    'certificatePem',
  ]),
)

/** Managers and operators with all rights can read each secret. They belong to no zone, and the owner must know them. */
function isReaderSeen(reader: Contract.SecretReader, view: ZoneView): boolean {
  if (reader.kind === 'workers') return reader.zone === view.zone
  if (reader.kind === 'manager' || reader.kind === 'source') return true
  if (reader.kind !== 'operator') return sees(view, reader.kind, reader.id)
  const { operators, rights } = view.state
  return listOperators(operators).every(
    ({ name, operatorId }) => name !== reader.id || (rightsOf(rights, operatorId).zone ?? view.zone) === view.zone,
  )
}

function isStepSeen({ kind, id }: Contract.RadiusStep, view: ZoneView): boolean {
  if (kind === 'grant') return SEES.secret(view, id) || (id.startsWith('identity ') && id.endsWith(`.${view.zone}`))
  return sees(view, kind === 'identity' ? 'node' : kind, id)
}
const STEPS = each(only(isStepSeen, fields(['kind', 'id', 'command', 'done'], { why: sentence })))

/** The secret of a receipt may have been removed, and its name may be another zone's now. */
const isReceiptSeen = ({ secretId, zone }: Contract.Receipt, view: ZoneView): boolean =>
  zone === view.zone || SEES.secret(view, secretId)

const TOKEN = 'id role state createdAt createdBy expiresAt uses lastUsedAt maxUses zone labels removeAfterMs'
const GRANT = ofZone<Item>(named('service zone audiences lifetimeMs createdAt spiffeId revoked'))

const forPaths = (paths: string, shape: Shape<never>): Readonly<Record<string, Shape<never>>> =>
  Object.fromEntries(paths.split(' ').map((path) => [path, shape]))

/**
 * For each operation that a caller with `ownZoneOnly` may call: what the caller sees of the answer, of an item of a
 * list, or of a part of a stream. Any other operation is refused.
 */
export const OWN_ZONE_ANSWERS: Readonly<Partial<Record<string, Shape<never>>>> = {
  status: STATUS,
  'cluster/overview': OVERVIEW,
  events: EVENT,
  'audit/ls': RECORD,
  'cluster/settings': (settings: Item, view) => ({
    ...(named('nodeCertificateLifetimeMs recoveryGraceMs taskHistory')(settings, view) as Item),
    overlong: 0,
  }),
  'ca/info': fields<Contract.CaAnswer>(
    [
      'clusterId',
      'subject',
      'fingerprint',
      'trustDigest',
      'notBefore',
      'notAfter',
      'nodeCertificateLifetimeMs',
      'autolock',
      'rootKey',
      'issueFrom',
      'certificate',
    ],
    { externalCa: () => null },
  ),
  'ca/bundle': named('trustDomain sequence bundle'),
  'ca/tasks': named('former current next pem'),
  'oidc/documents': whole,

  ...forPaths(
    'secret/create secret/update secret/rollback secret/retire secret/grant secret/revoke secret/inspect secret/ls',
    SECRET,
  ),
  'secret/import': named('created updated unchanged skipped warnings'),
  'secret/versions': each(fields<SecretVersion>(VERSION)),
  'secret/explain': fields<Contract.SecretExplained>(['name', 'sealed'], {
    readers: each(
      only(isReaderSeen, fields<Contract.SecretReader>(['kind', 'id', 'nodeId', 'zone', 'count'], { why: sentence })),
    ),
  }),
  'secret/rotation': (rotation: Item | null, view) =>
    rotation && named('step version former isBack waitsFor')(rotation, view),
  ...forPaths('secret/offer secret/switch', named('version')),
  'receipt/ls': only(
    isReceiptSeen,
    fields([
      'number',
      'at',
      'state',
      'secretId',
      'secret',
      'version',
      'pinned',
      'taskId',
      'nodeId',
      'zone',
      'nodeAt',
      'reason',
    ]),
  ),

  ...forPaths('task/run task/inspect task/ls', TASK),
  // The task was checked when the call began, and the history may have dropped it since.
  'task/wait': TASK_FIELDS,
  'task/run-to-its-end': fields<Contract.TaskLine & Contract.TaskProgress>([...LINE, 'hasEnded', 'isBack'], {
    task: TASK_FIELDS as Shape<Contract.TaskWithNodeState>,
  }),
  'task/logs': fields<Contract.TaskLine>(LINE),

  ...forPaths(
    'service/apply service/create service/update service/restart service/rollback service/inspect service/wait service/ls',
    SERVICE,
  ),
  'service/logs': only<Contract.TaskLine & { readonly taskId: string }>(
    ({ taskId }, view) => SEES.task(view, taskId),
    fields([...LINE, 'taskId']),
  ),

  ...forPaths('node/ls node/inspect node/drain node/undrain', NODE),
  'node/rm': fields<Contract.NodeLossAnswer>(['id', 'cutSessions'], { steps: STEPS }),
  'node/waiting': only<Contract.WaitingNodeAnswer>(
    ({ id }, view) => SEES.node(view, id),
    fields(['id', 'role', 'notAfter', 'askedAt', 'approvedUntil', 'zone', 'reason']),
  ),
  'node/blast-radius': fields<{ readonly id: string; readonly steps: readonly Contract.RadiusStep[] }>(['id'], {
    steps: STEPS,
  }),

  ...forPaths('identity/grant identity/revoke identity/ls', GRANT),
  'token/create': named(`${TOKEN} token managers`),
  'token/ls': ofZone<Item>(named(TOKEN)),
  'join-rule/ls': ofZone<Item>(
    named(
      'name issuer claims zone labels maxNodes reusableJwts nodes hasKeys caFile tokenFile createdAt createdBy operator ownZoneOnly audience cluster warnings',
    ),
  ),
  'operator/ls': ofZone<Item>(named('id name admittedAt state notAfter zone ownZoneOnly rule issuedBy')),
  ...forPaths('secret/rm task/rm service/rm service/forget-volume token/revoke', named('id')),
}

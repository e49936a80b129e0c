import type * as Contract from '@leastwise/contract'
import {
  applyService,
  awaitService,
  awaitTask,
  createSecret,
  createService,
  createToken,
  drainNode,
  evictNode,
  explainSecret,
  findBlastRadius,
  followEvents,
  followSecretRotation,
  forgetServiceVolume,
  grantIdentity,
  grantSecret,
  importSecrets,
  inspectNode,
  inspectSecret,
  inspectService,
  inspectTask,
  listIdentityGrants,
  listJoinRules,
  listNodes,
  listOperators as listOperatorsOperation,
  listReceipts,
  listSecrets,
  listServices,
  listTasks,
  listTokens,
  listWaitingNodes,
  offerSecretValue,
  readAudit,
  readBundle,
  readCa,
  readOidcDocuments,
  readOverview,
  readSecretVersions,
  readServiceOutput,
  readSettings,
  readStatus,
  readTaskCa,
  readTaskOutput,
  removeSecret,
  removeService,
  removeTask,
  restartService,
  retireSecretVersion,
  revokeIdentity,
  revokeSecret,
  revokeToken,
  rollBackSecret,
  rollBackService,
  runTask,
  runTaskToCompletion,
  switchSecretValue,
  undrainNode,
  updateSecret,
  updateService,
} from '@leastwise/contract'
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

const forAll = (
  operations: readonly Contract.AnyOperation[],
  shape: Shape<never>,
): Readonly<Record<string, Shape<never>>> => Object.fromEntries(operations.map(({ path }) => [path, shape]))

/**
 * For each operation that a caller with `ownZoneOnly` may call: what the caller sees of the answer, of an item of a
 * list, or of a part of a stream. Any other operation is refused.
 */
export const OWN_ZONE_ANSWERS: Readonly<Partial<Record<string, Shape<never>>>> = {
  [readStatus.path]: STATUS,
  [readOverview.path]: OVERVIEW,
  [followEvents.path]: EVENT,
  [readAudit.path]: RECORD,
  [readSettings.path]: (settings: Item, view) => ({
    ...(named('nodeCertificateLifetimeMs recoveryGraceMs taskHistory')(settings, view) as Item),
    overlong: 0,
  }),
  [readCa.path]: fields<Contract.CaAnswer>(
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
  [readBundle.path]: named('trustDomain sequence bundle'),
  [readTaskCa.path]: named('former current next pem'),
  [readOidcDocuments.path]: whole,

  ...forAll(
    [
      createSecret,
      updateSecret,
      rollBackSecret,
      retireSecretVersion,
      grantSecret,
      revokeSecret,
      inspectSecret,
      listSecrets,
    ],
    SECRET,
  ),
  [importSecrets.path]: named('created updated unchanged skipped warnings'),
  [readSecretVersions.path]: each(fields<SecretVersion>(VERSION)),
  [explainSecret.path]: fields<Contract.SecretExplained>(['name', 'sealed'], {
    readers: each(
      only(isReaderSeen, fields<Contract.SecretReader>(['kind', 'id', 'nodeId', 'zone', 'count'], { why: sentence })),
    ),
  }),
  [followSecretRotation.path]: (rotation: Item | null, view) =>
    rotation && named('step version former isBack waitsFor')(rotation, view),
  ...forAll([offerSecretValue, switchSecretValue], named('version')),
  [listReceipts.path]: only(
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

  ...forAll([runTask, inspectTask, listTasks], TASK),
  // The task was checked when the call began, and the history may have dropped it since.
  [awaitTask.path]: TASK_FIELDS,
  [runTaskToCompletion.path]: fields<Contract.TaskLine & Contract.TaskProgress>([...LINE, 'hasEnded', 'isBack'], {
    task: TASK_FIELDS as Shape<Contract.TaskWithNodeState>,
  }),
  [readTaskOutput.path]: fields<Contract.TaskLine>(LINE),

  ...forAll(
    [
      applyService,
      createService,
      updateService,
      restartService,
      rollBackService,
      inspectService,
      awaitService,
      listServices,
    ],
    SERVICE,
  ),
  [readServiceOutput.path]: only<Contract.TaskLine & { readonly taskId: string }>(
    ({ taskId }, view) => SEES.task(view, taskId),
    fields([...LINE, 'taskId']),
  ),

  ...forAll([listNodes, inspectNode, drainNode, undrainNode], NODE),
  [evictNode.path]: fields<Contract.NodeLossAnswer>(['id', 'cutSessions'], { steps: STEPS }),
  [listWaitingNodes.path]: only<Contract.WaitingNodeAnswer>(
    ({ id }, view) => SEES.node(view, id),
    fields(['id', 'role', 'notAfter', 'askedAt', 'approvedUntil', 'zone', 'reason']),
  ),
  [findBlastRadius.path]: fields<{ readonly id: string; readonly steps: readonly Contract.RadiusStep[] }>(['id'], {
    steps: STEPS,
  }),

  ...forAll([grantIdentity, revokeIdentity, listIdentityGrants], GRANT),
  [createToken.path]: named(`${TOKEN} token managers`),
  [listTokens.path]: ofZone<Item>(named(TOKEN)),
  [listJoinRules.path]: ofZone<Item>(
    named(
      'name issuer claims zone labels maxNodes reusableJwts nodes hasKeys caFile tokenFile createdAt createdBy operator ownZoneOnly audience cluster warnings',
    ),
  ),
  [listOperatorsOperation.path]: ofZone<Item>(
    named('id name admittedAt state notAfter zone ownZoneOnly rule issuedBy'),
  ),
  ...forAll([removeSecret, removeTask, removeService, forgetServiceVolume, revokeToken], named('id')),
}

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
  findSecretPrograms,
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
  listOperators,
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
import type { SecretVersion } from '@leastwise/secrets/catalogue/catalogue-queries.ts'
import { EVENT, OVERVIEW, RECORD, STATUS } from './own-zone-health.ts'
import {
  GRANT,
  type Item,
  isReaderSeen,
  isReceiptSeen,
  LINE,
  NODE,
  named,
  SECRET,
  SERVICE,
  STEPS,
  TASK,
  TASK_FIELDS,
  TOKEN,
  VERSION,
} from './own-zone-items.ts'
import { each, fields, ofZone, only, type Shape, whole, withSentence } from './shapes.ts'
import { SEES } from './zone-sight.ts'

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
      only(isReaderSeen, withSentence('why', fields<Contract.SecretReader>(['kind', 'id', 'nodeId', 'zone', 'count']))),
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
  // The lists are empty for each caller with a zone.
  [findSecretPrograms.path]: whole,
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
  [listOperators.path]: ofZone<Item>(named('id name admittedAt state notAfter zone ownZoneOnly rule issuedBy')),
  ...forAll([removeSecret, removeTask, removeService, forgetServiceVolume, revokeToken], named('id')),
}
